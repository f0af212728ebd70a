import type { Prng } from "../../core/kernel/prng.ts";
import type { BasicCommand } from "../../core/queue/commands.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { NewMessage, Settlement } from "../../core/queue/types.ts";

/** A delivery as its client remembers it. */
interface Held extends DeliveryId {
  readonly queue: string;
}

/** Few queues, to cause contention. */
export const simQueues = ["jobs", "mail"] as const;
const GROUPS = ["red", "blue"] as const;
const DEDUPE_IDS = 12;
/** How many used receipts a client keeps to try again. */
const PAST_RECEIPTS = 6;
const VISIBILITIES_MS = [100, 300, 1_500, undefined] as const;
/** Short enough that backoffs and visibility timeouts expire within a run. */
const SHORT = { backoffMs: 20, visibilityMs: 400 } as const;
const MAX_NONCE = 2 ** 48;
/** The wait of a receive while draining. It is long, since remaining messages may stay invisible for 30 s. */
const DRAIN_WAIT_MS = 1_000;

const utf8 = new TextEncoder();

/** A simulated client of the queues. */
export interface CommandSource {
  readonly id: number;
  readonly requests: number;
  /** @returns undefined if the client has nothing to do at present */
  next(): ShardCommand | undefined;
  /** The next command that helps to empty the queue. */
  drain(queue: string): ShardCommand | undefined;
  learn(command: ShardCommand, result: ShardResult): void;
  /** Called instead of `learn` if no result arrives. The command may have executed, or still may. */
  unanswered?(command: ShardCommand): void;
}

type Receive = Extract<ShardCommand, { type: "receive" }>;

/** Generates the commands of a client without request ids and subscriptions. */
export class QueueClient implements CommandSource {
  requests = 0;
  private held: Held[] = [];
  private past: Held[] = [];

  constructor(
    readonly id: number,
    private readonly random: Prng,
  ) {}

  next(): ShardCommand {
    this.requests++;
    const { random } = this;
    const unset = simQueues[this.requests - 1];
    if (unset !== undefined) return { type: "configure", queue: unset, changes: SHORT };
    const queue = random.pick(simQueues);
    const dice = random.next();
    if (dice < 0.01) return { type: "pause", queue, paused: random.chance(0.3) };
    if (dice < 0.02) return { type: "redrive", queue, max: 1 + random.int(3) };
    if (dice < 0.025) return { type: "purge", queue, part: "live" };
    if (dice < 0.06) return { type: "configure", queue, changes: { maxDeliveries: 1 + random.int(4), ...SHORT } };
    if (dice < 0.1 && this.past.length > 0) return settle(random.pick(this.past), this.settlement());
    if (dice < 0.45 && this.held.length > 0) return settle(random.pick(this.held), this.settlement());
    if (dice < 0.7) return this.receive(queue, random.pick([0, 30, 400]), random.pick(VISIBILITIES_MS));
    return this.publish(queue);
  }

  /** @param isGrouped whether bulk messages share a group */
  publish(queue: string, isGrouped = false): Extract<BasicCommand, { type: "publish" }> {
    const { random } = this;
    // Bulk publishes build a backlog whose middle is paged out.
    const isBulk = random.chance(isGrouped ? 0.5 : 0.1);
    const count = isBulk ? 4 + random.int(10) : 1 + random.int(3);
    const messages = Array.from({ length: count }, () =>
      isBulk ? this.plain(isGrouped ? "bulk" : undefined) : this.message(),
    );
    return { type: "publish", queue, wallMs: 1, messages };
  }

  drain(queue: string): ShardCommand {
    this.requests++;
    const held = this.held.find((each) => each.queue === queue);
    if (held !== undefined) return settle(held, { type: "ack" });
    if (this.random.chance(0.2)) return { type: "pause", queue, paused: false };
    return this.receive(queue, DRAIN_WAIT_MS, 2_000);
  }

  learn(command: ShardCommand, result: ShardResult): void {
    if (command.type === "receive" && result.type === "received") {
      for (const { message, attempt, nonce } of result.messages) {
        this.held.push({ queue: command.queue, message, attempt, nonce });
      }
    } else if (command.type === "settle" && result.type === "settled") {
      const isHeldOn = command.settlement.type === "extend" && result.ends[0] === "done";
      if (!isHeldOn) this.forget(command.receipts[0]);
    }
  }

  private forget(receipt: DeliveryId | undefined): void {
    const at = this.held.findIndex(({ message, attempt }) => {
      return message === receipt?.message && attempt === receipt.attempt;
    });
    if (at < 0) return;
    this.past = [...this.held.splice(at, 1), ...this.past].slice(0, PAST_RECEIPTS);
  }

  receive(queue: string, waitMs: number, visibilityMs: number | undefined): Receive {
    const { random } = this;
    return { type: "receive", queue, max: 1 + random.int(3), waitMs, visibilityMs, nonce: random.int(MAX_NONCE) };
  }

  settlement(): Settlement {
    const { random } = this;
    const dice = random.next();
    if (dice < 0.65) return { type: "ack" };
    if (dice < 0.85) return { type: "nack", delayMs: random.pick([undefined, 0, 50]) };
    return { type: "extend", visibilityMs: random.pick([100, 400, 2_000]) };
  }

  private plain(groupKey?: string): NewMessage {
    return {
      body: utf8.encode(`${this.id}/${this.requests}/${this.random.int(1_000)}`),
      delayMs: 0,
      priority: 0,
      dedupeId: undefined,
      groupKey,
      expiresMs: 0,
    };
  }

  private message(): NewMessage {
    const { random } = this;
    const plain = this.plain();
    const dedupeId = random.chance(0.3) ? `id-${random.int(DEDUPE_IDS)}` : undefined;
    const dice = random.next();
    if (dice < 0.3) return { ...plain, dedupeId, groupKey: random.pick(GROUPS) };
    if (dice < 0.4) return { ...plain, dedupeId, delayMs: 1 + random.int(300) };
    if (dice < 0.5) return { ...plain, dedupeId, priority: random.int(3) };
    if (dice < 0.55) return { ...plain, dedupeId, expiresMs: 1 + random.int(1_000) };
    return { ...plain, dedupeId };
  }
}

function settle({ queue, ...receipt }: Held, settlement: Settlement): ShardCommand {
  return { type: "settle", queue, receipts: [receipt], settlement };
}
