import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import { ABSENT, type Outcome, type StoreOperation, type Transaction } from "../../core/stores/fields.ts";
import { listEntries } from "../../core/stores/read.ts";
import { EffectChecks } from "./effect-checks.ts";
import { check } from "./violation.ts";

/** What the judge of the queues knows about their deliveries. */
export interface Deliveries {
  /** When the delivery times out, in lease time, or undefined if it has ended. */
  untilMs(queue: string, receipt: DeliveryId): number | undefined;
  /** Called when a transaction has acked a delivery that had not ended. */
  handled(receipt: DeliveryId): void;
}

/** A key or a dedupe id. It exists until its deadline, in lease time. */
interface Stored {
  readonly value: string;
  readonly version: number;
  readonly deadlineMs: number;
}

interface Store {
  readonly keys: Map<string, Stored>;
  readonly ids: Map<string, Stored>;
}

type KeyOperation = Extract<StoreOperation, { readonly key: string }>;

const text = new TextDecoder();

/** Checks rules S1–S4 from the commands and results in the log, against a plain map of each store. */
export class StoreJudge {
  readonly counts = {
    committed: 0,
    duplicates: 0,
    conflicts: 0,
    refused: 0,
    acks: 0,
    secondAcks: 0,
    lateAcks: 0,
    expiredKeys: 0,
    deletedKeys: 0,
    blockedDeliveries: 0,
    repeatedDeliveries: 0,
    deliveriesToReusedSlots: 0,
  };
  readonly effects = new EffectChecks();
  private readonly stores = new Map<string, Store>();
  /** The numbers of the messages that a transaction has acked. */
  private readonly acked = new Set<number>();
  /** For each slot of the outbox, the last position that a delivery has reported. It serves only `counts`. */
  private readonly marks = new Map<number, number>();
  private lastVersion = 0;
  private nowMs = 0;

  constructor(private readonly deliveries: Deliveries) {}

  /**
   * Call once for each command that executed, in log order.
   *
   * @param nowMs lease time
   * @returns whether it was a command of stores
   */
  executed(command: ShardCommand, result: ShardResult, nowMs: number): boolean {
    this.nowMs = nowMs;
    if (command.type === "commitTransactions" && result.type === "transactionsEnded") {
      for (const [i, each] of command.transactions.entries()) this.ended(command.store, each, result.outcomes[i]);
    } else if (command.type === "dropStore" && result.type === "counted") {
      const { size } = this.storeOf(command.store).keys;
      check(result.count === size, "S1 a deletion counts the live keys", () => `${result.count} of ${size}`);
      this.stores.delete(command.store);
      this.counts.deletedKeys += size;
    } else if (command.type === "deliverEffects" && result.type === "effectsEntered") {
      const known = this.marks.get(command.slot) ?? 0;
      if (result.blockedBy !== undefined) this.counts.blockedDeliveries++;
      if (command.effects.some(({ position }) => position <= known)) this.counts.repeatedDeliveries++;
      else if (known > 0) this.counts.deliveriesToReusedSlots++;
      this.marks.set(command.slot, result.mark);
    } else return command.type === "settleEffects";
    return true;
  }

  hasAcked(message: number): boolean {
    return this.acked.has(message);
  }

  /** Checks that the machine lists exactly the keys that were written and have not expired, and loses no effect. */
  count(machine: ShardMachine): void {
    this.nowMs = machine.leaseTimeMs;
    for (const store of this.stores.keys()) {
      const request = { store, prefix: "", after: "", before: undefined, isReverse: false, withValues: true };
      const { entries } = listEntries(machine.stores, { ...request, limit: 1_000 }, this.nowMs);
      const found = entries.map(({ key, value, version }) => `${key}=${text.decode(value)}@${version}`).join();
      const wanted = [...this.storeOf(store).keys]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, { value, version }]) => `${key}=${value}@${version}`)
        .join();
      check(found === wanted, "S1 a store has the live keys that were committed", () => {
        return `${store} has [${found}] instead of [${wanted}]`;
      });
    }
    this.effects.count(machine);
  }

  /** The store without what has expired. */
  private storeOf(name: string): Store {
    const store = this.stores.getOrInsert(name, { keys: new Map(), ids: new Map() });
    for (const [id, { deadlineMs }] of store.ids) if (deadlineMs <= this.nowMs) store.ids.delete(id);
    for (const [key, { deadlineMs }] of store.keys) {
      if (deadlineMs <= this.nowMs && store.keys.delete(key)) this.counts.expiredKeys++;
    }
    return store;
  }

  private ended(name: string, { operations, dedupe }: Transaction, outcome: Outcome | undefined): void {
    const { keys, ids } = this.storeOf(name);
    const told = (): string => `${JSON.stringify(outcome)} for ${JSON.stringify(operations)} in ${name}`;
    check(outcome !== undefined, "S1 each transaction has an outcome", told);
    const receipts = operations.flatMap((each) => (each.type === "ack" ? each.receipt : []));
    const first = dedupe && ids.get(dedupe.id);
    const firstVersion = outcome.type === "duplicate" ? outcome.version : undefined;
    check(first?.version === firstVersion, "S1 a dedupe id commits once in its window", told);
    if (outcome.type === "limit") return void this.counts.refused++;
    if (outcome.type === "duplicate") {
      this.counts.duplicates++;
      for (const receipt of receipts) if (this.openUntilMs(name, receipt) !== undefined) this.ack(receipt);
      return;
    }
    const failed = outcome.type === "failed" ? operations[outcome.index] : undefined;
    if (failed?.type === "ack") return this.refusedAck(name, failed.receipt, told);

    const version = outcome.type === "committed" ? outcome.version : 0;
    const after = new Map(keys);
    const conflict = operations.findIndex((each) => "key" in each && !this.write(keys, after, each, version));
    const isRight = conflict === (outcome.type === "failed" ? outcome.index : -1);
    check(isRight, "S1 a transaction commits exactly if its conditions hold", told);
    if (outcome.type === "failed") return void this.counts.conflicts++;

    check(version > this.lastVersion, "S1 versions rise", told);
    this.lastVersion = version;
    for (const receipt of receipts) {
      check(!this.acked.has(receipt.message), "S3 at most one transaction acks a message", told);
      check(this.openUntilMs(name, receipt) !== undefined, "S3 a transaction acks only during the delivery", told);
      this.ack(receipt);
    }
    if (dedupe !== undefined) ids.set(dedupe.id, { value: "", version, deadlineMs: this.nowMs + dedupe.windowMs });
    this.stores.set(name, { keys: after, ids });
    for (const each of operations) if (each.type === "effect") this.effects.committed(name, each.target, each.effect);
    this.counts.committed++;
  }

  /** Applies an operation to `after`. Versions are compared with those in `before`. @returns whether its conditions hold */
  private write(before: Store["keys"], after: Store["keys"], operation: KeyOperation, version: number): boolean {
    const { key } = operation;
    const known = after.get(key);
    const deadlineOf = (ttlMs: number, keeps: boolean): number =>
      keeps && known !== undefined ? known.deadlineMs : this.nowMs + (ttlMs || Infinity);
    if (operation.type === "increment") {
      const sum = Number(known?.value ?? 0) + operation.by;
      after.set(key, { value: String(sum), version, deadlineMs: deadlineOf(operation.ttlMs, true) });
      return sum >= (operation.min ?? -Infinity) && sum <= (operation.max ?? Infinity);
    }
    if (operation.type === "delete") after.delete(key);
    if (operation.type === "set") {
      const deadlineMs = deadlineOf(operation.ttlMs, operation.keepsTtl);
      after.set(key, { value: text.decode(operation.value), version, deadlineMs });
    }
    return operation.ifVersion === undefined || operation.ifVersion === (before.get(key)?.version ?? ABSENT);
  }

  private refusedAck(queue: string, receipt: DeliveryId, told: () => string): void {
    check((this.openUntilMs(queue, receipt) ?? 0) <= this.nowMs, "S3 a current delivery can be acked", told);
    this.counts[this.acked.has(receipt.message) ? "secondAcks" : "lateAcks"]++;
  }

  /** When the delivery times out, or undefined if no transaction may ack it. */
  private openUntilMs(queue: string, receipt: DeliveryId): number | undefined {
    return this.acked.has(receipt.message) ? undefined : this.deliveries.untilMs(queue, receipt);
  }

  private ack(receipt: DeliveryId): void {
    this.acked.add(receipt.message);
    this.deliveries.handled(receipt);
    this.counts.acks++;
  }
}
