import { capability, supports } from "../../core/kernel/feature-level.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { NumberedCommand } from "../../core/shard/request-ids.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import { ABSENT, type Effect, type StoreOperation, type Transaction } from "../../core/stores/fields.ts";
import { readEntries } from "../../core/stores/read.ts";
import { simTargets } from "../checks/effect-checks.ts";
import { type CommandSource, simQueues } from "./queue-client.ts";
import { RequestNumbers } from "./request-numbers.ts";

export interface StoreClientDependencies {
  readonly random: Prng;
  readonly wallMs: () => number;
  /** The shard's state on a random node, which may be outdated or empty. */
  readonly replica: () => ShardMachine | undefined;
}

interface Held extends DeliveryId {
  readonly queue: string;
}

/** Keeps the request ids of transactions apart from those of the consumer. */
const CLIENT_OFFSET = 100;
const KEYS = ["a", "a/1", "a/2", "b", "c", "d"] as const;
const TTLS_MS = [0, 0, 0, 50, 400] as const;
/** How many deliveries a client remembers after their transaction, to commit another one for them. */
const PAST_DELIVERIES = 4;
const FREE_TARGET = { type: "purge", queue: simTargets.queue, part: "live" } as const;

const utf8 = new TextEncoder();

/**
 * Generates the commands of an application that commits transactions, and acks its consumer's deliveries in them. The
 * consumer also settles those deliveries by itself, before or after the transaction. Each store is named after a queue.
 */
export class StoreClient implements CommandSource {
  requests = 0;
  private readonly random: Prng;
  private readonly numbers: RequestNumbers;
  private readonly fresh: Held[] = [];
  private past: Held[] = [];
  private effects = 0;

  constructor(
    readonly id: number,
    private readonly consumer: CommandSource,
    private readonly deps: StoreClientDependencies,
  ) {
    this.random = deps.random;
    this.numbers = new RequestNumbers(id + CLIENT_OFFSET, deps.random);
  }

  next(): ShardCommand | undefined {
    this.requests++;
    const { random, deps } = this;
    const replica = deps.replica();
    if (replica === undefined || !supports(replica.featureLevel, capability.stores)) return this.consumer.next();
    const retry = this.numbers.retry();
    if (retry !== undefined) return retry;
    const dice = random.next();
    if (dice < (this.fresh.length > 0 ? 0.15 : 0.45)) return this.consumer.next();
    if (dice < 0.88) return this.commit(replica);
    if (dice < 0.94) return { type: "configure", queue: simTargets.queue, changes: { maxMessages: 1 + random.int(2) } };
    if (dice < 0.97) return FREE_TARGET;
    if (dice < 0.98) return { type: "deleteQueue", queue: simTargets.queue };
    return this.sometimesNumbered({ type: "dropStore", store: random.pick(simQueues), wallMs: deps.wallMs() });
  }

  drain(queue: string): ShardCommand | undefined {
    this.requests++;
    const isFull = (this.deps.replica()?.queues.view(simTargets.queue).bytes ?? 0) > 0;
    return isFull ? FREE_TARGET : this.consumer.drain(queue);
  }

  learn(command: ShardCommand, result: ShardResult): void {
    if (this.isOwn(command)) {
      return result.type === "error" ? this.numbers.unanswered(command) : this.numbers.answered(command);
    }
    if ("queue" in command && (result.type === "received" || result.type === "partlyAcked")) {
      const { queue } = command;
      this.fresh.push(...result.messages.map(({ message, attempt, nonce }) => ({ queue, message, attempt, nonce })));
    }
    this.consumer.learn(command, result);
  }

  unanswered(command: ShardCommand): void {
    if (this.isOwn(command)) this.numbers.unanswered(command);
    else this.consumer.unanswered?.(command);
  }

  private isOwn(command: ShardCommand): command is NumberedCommand {
    return command.type === "numbered" && command.id.client === this.id + CLIENT_OFFSET;
  }

  /** If a batch has two transactions, both ack the same delivery. */
  private commit(replica: ShardMachine): ShardCommand {
    const { random } = this;
    const held = this.delivery();
    const store = held?.queue ?? random.pick(simQueues);
    const transactions = Array.from({ length: random.chance(0.25) ? 2 : 1 }, (): Transaction => {
      const operations = Array.from({ length: 1 + random.int(2) }, () => this.write(replica, store));
      for (let i = random.int(3); i > 0; i--) operations.push(this.effect());
      if (held !== undefined) {
        const { message, attempt, nonce } = held;
        operations.splice(random.int(operations.length), 0, { type: "ack", receipt: { message, attempt, nonce } });
      }
      const dedupe = { id: `id-${random.int(3)}`, windowMs: random.pick([100, 5_000]) };
      return { operations, dedupe: random.chance(0.2) ? dedupe : undefined };
    });
    return this.sometimesNumbered({
      type: "commitTransactions",
      store,
      wallMs: this.deps.wallMs(),
      isShort: false,
      transactions,
    });
  }

  private sometimesNumbered(command: NumberedCommand["command"]): ShardCommand {
    return this.random.chance(0.6) ? this.numbers.number(command) : command;
  }

  private delivery(): Held | undefined {
    const { random, past } = this;
    if (past.length > 0 && random.chance(0.2)) return random.pick(past);
    const held = this.fresh.pop();
    if (held !== undefined) this.past = [held, ...past].slice(0, PAST_DELIVERIES);
    return held;
  }

  private write(replica: ShardMachine, store: string): StoreOperation {
    const { random } = this;
    const key = random.pick(KEYS);
    const ttlMs = random.pick(TTLS_MS);
    const seen = readEntries(replica.stores, store, [key], replica.leaseTimeMs)?.[0]?.version ?? ABSENT;
    const ifVersion = random.chance(0.3) ? seen : undefined;
    const dice = random.next();
    if (dice < 0.1) return { type: "check", key, ifVersion: seen };
    if (dice < 0.25) return { type: "delete", key, ifVersion };
    if (dice < 0.5) return { type: "increment", key, by: random.pick([1, 1, -1]), min: 0, max: undefined, ttlMs };
    const value = utf8.encode(String(random.int(3)));
    return { type: "set", key, value, ttlMs, keepsTtl: random.chance(0.3), ifVersion };
  }

  /** The only shard holds every target. An effect that is not marked as local takes the way of one for another shard. */
  private effect(): StoreOperation {
    const { random } = this;
    const body = utf8.encode(`e${this.id}-${++this.effects}`);
    const to = (target: string, effect: Effect): StoreOperation => {
      return { type: "effect", target, isLocal: random.chance(0.3), effect };
    };
    const dice = random.next();
    const dedupeId = dice < 0.05 ? `e${this.id}-${this.effects}` : undefined;
    if (dice < 0.15) return to(simTargets.topic, { type: "topic", event: { key: "", body, dedupeId } });
    if (dice < 0.3) return to(`${simTargets.jobPrefix}:${simTargets.jobQueue}`, jobEffect(body));
    const groupKey = random.pick([undefined, "red"]);
    // A delayed message does not hold up its group, but the judge expects each group in order.
    const delayMs = groupKey === undefined ? random.pick([0, 50]) : 0;
    const message = { body, delayMs, priority: 0, dedupeId: undefined, groupKey, expiresMs: 0 };
    return to(dice < 0.75 ? simTargets.queue : random.pick(simQueues), { type: "queue", message });
  }
}

function jobEffect(data: Uint8Array): Effect {
  const job = {
    queue: simTargets.jobQueue,
    id: "",
    name: "",
    data,
    options: new Uint8Array(),
    timestamp: 0,
    delayMs: 0,
    priority: 0,
    lifo: false,
    waitsForChildren: false,
    parent: undefined,
    group: undefined,
    scheduler: undefined,
    deduplication: undefined,
  };
  return { type: "jobs", prefix: simTargets.jobPrefix, job };
}
