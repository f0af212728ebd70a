import type { Prng } from "../../core/kernel/prng.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import { type CommandSource, QueueClient } from "./queue-client.ts";

const queue = "tasks.fifo";
/** The queue's stored settings. The retention is short enough that messages expire within a run. */
const RECORD = { content: "{}", retentionMs: 2_000, deadLetterQueue: "dead.fifo" } as const;
/** How many receipts the client keeps, whether or not it has used them. */
const RECEIPTS = 100;
/** The client settles only receipts among this many latest ones. */
const LATEST = 8;

/** Generates the commands that the SQS protocol and the dead-letter mover send, on a queue of its own. */
export class SqsClient implements CommandSource {
  private readonly plain: QueueClient;
  private receipts: DeliveryId[] = [];

  constructor(
    readonly id: number,
    private readonly random: Prng,
  ) {
    this.plain = new QueueClient(id, random);
  }

  get requests(): number {
    return this.plain.requests;
  }

  next(): ShardCommand {
    const { random, plain } = this;
    const dice = random.next();
    if (++plain.requests === 1 || dice < 0.08) {
      return { type: "setRecord", queue, version: 0, record: RECORD, changes: { maxDeliveries: 1 + random.int(2) } };
    }
    if (dice < 0.1) return { type: random.pick(["purgeAll", "deleteQueue"] as const), queue };
    if (dice < 0.25) return { ...plain.publish(queue, true), type: "send" };
    if (dice < 0.35) return plain.publish(queue, true);
    const receipts = this.receipts.slice(-LATEST).filter(() => random.chance(0.5));
    if (dice < 0.6 || receipts.length === 0) return this.drain();
    if (dice < 0.75) return { type: "ackLate", queue, receipts };
    if (dice < 0.85) return { type: "dropMoved", queue, messages: this.receipts };
    return { type: "settle", queue, receipts, settlement: { type: "nack", delayMs: 0 } };
  }

  drain(): ShardCommand {
    const { random } = this;
    const receive = this.plain.receive(queue, random.pick([0, 400]), random.pick([100, 300]));
    return { ...receive, type: "receiveSqs", takesRuns: true };
  }

  learn(_: ShardCommand, result: ShardResult): void {
    if (result.type !== "received") return;
    const taken = result.messages.map(({ message, attempt, nonce }) => ({ message, attempt, nonce }));
    this.receipts = [...this.receipts, ...taken].slice(-RECEIPTS);
  }
}
