import type { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { Effect, Outcome, StoreOperation, Transaction } from "../../../../src/core/stores/fields.ts";
import { listEntries, readChanges, readEntries } from "../../../../src/core/stores/read.ts";
import { Harness, message } from "../queue/harness.ts";

export const WALL_MS = Date.UTC(2027, 0, 1);
const textOf = (bytes: Uint8Array) => (bytes.length === 0 ? undefined : Buffer.from(bytes).toString());

type Of<Type> = Extract<StoreOperation, { type: Type }>;

export function set(key: string, value: string, options: Partial<Of<"set">> = {}): StoreOperation {
  return { type: "set", key, value: Buffer.from(value), ttlMs: 0, keepsTtl: false, ifVersion: undefined, ...options };
}

export function remove(key: string, ifVersion?: number): StoreOperation {
  return { type: "delete", key, ifVersion };
}

export function increment(key: string, by: number, options: Partial<Of<"increment">> = {}): StoreOperation {
  return { type: "increment", key, by, min: undefined, max: undefined, ttlMs: 0, ...options };
}

export function messageEffect(body: string, options: Parameters<typeof message>[1] = {}): Effect {
  return { type: "queue", message: message(body, options) };
}

export function publish(target: string, body: string, isLocal = false): StoreOperation {
  return { type: "effect", target, isLocal, effect: messageEffect(body) };
}

export function listKeys(machine: ShardMachine, request: Partial<Parameters<typeof listEntries>[1]> = {}) {
  const whole = { store: "s", prefix: "", after: "", before: undefined, isReverse: false, limit: 1_000 };
  const { entries, next } = listEntries(machine.stores, { ...whole, withValues: true, ...request }, 0);
  return { keys: entries.map(({ key }) => key), values: entries.map(({ value }) => textOf(value)), next };
}

/** A shard with the store "s". */
export class StoreHarness extends Harness {
  get wallMs(): number {
    return WALL_MS + this.nowMs;
  }

  run(transaction: Transaction, store = "s", idempotencyKey?: string): Outcome {
    const command = {
      type: "commitTransactions",
      store,
      wallMs: this.wallMs,
      isShort: false,
      transactions: [transaction],
    } as const;
    const result = this.ask(command, idempotencyKey);
    if (result?.type === "transactionsEnded") return result.outcomes[0]!;
    if (result?.type === "error" && result.code === "limit")
      return { type: "limit", limit: result.limit, index: undefined };
    throw new Error(JSON.stringify(result));
  }

  commit(...operations: StoreOperation[]): Outcome {
    return this.run({ operations, dedupe: undefined });
  }

  read(key: string, store = "s") {
    const [found] = readEntries(this.machine.stores, store, [key], this.nowMs)!;
    return { ...found!, value: textOf(found!.value) };
  }

  changes(after: number | undefined, prefix = "", machine = this.machine) {
    const page = readChanges(machine, { store: "s", prefix, after });
    return { ...page, changes: page.changes.map((change) => ({ ...change, value: textOf(change.value) })) };
  }

  /** Gives the shard the wall time, as a listener's first read does. @returns the listener's position */
  listen(): number {
    this.ask({ type: "setClock", wallMs: this.wallMs });
    return this.changes(undefined).next;
  }

  /** Applies time entries until nothing is due. @returns their number */
  sweep(): number {
    let entries = 0;
    for (; (this.machine.stores.nextDueMs ?? Infinity) <= this.nowMs; entries++) this.pass(0);
    return entries;
  }
}
