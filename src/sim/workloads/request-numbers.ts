import type { Prng } from "../../core/kernel/prng.ts";
import type { NumberedCommand } from "../../core/shard/request-ids.ts";

/**
 * The fraction of unanswered requests that the client repeats. It abandons the others, so its floor (its lowest
 * unfinished sequence number) rises above them while delayed copies may still reach the shard.
 */
const RETRY_FRACTION = 0.85;

/** The request ids of one client (rule Q1). */
export class RequestNumbers {
  last = 0;
  private readonly unfinished = new Set<number>();
  private readonly retries: NumberedCommand[] = [];

  constructor(
    private readonly client: number,
    private readonly random: Prng,
  ) {}

  number(command: NumberedCommand["command"], sequence = ++this.last): NumberedCommand {
    this.unfinished.add(sequence);
    return { type: "numbered", id: { client: this.client, sequence, floor: Math.min(...this.unfinished) }, command };
  }

  /** The next request to repeat, if any. */
  retry(): NumberedCommand | undefined {
    const retry = this.retries.shift();
    return retry && this.number(retry.command, retry.id.sequence);
  }

  answered({ id }: NumberedCommand): void {
    this.unfinished.delete(id.sequence);
  }

  unanswered(request: NumberedCommand): void {
    if (this.random.chance(RETRY_FRACTION)) this.retries.push(request);
    else this.answered(request);
  }
}
