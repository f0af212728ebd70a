import { limits } from "../api/limits.ts";
import {
  type Batcher,
  type Call,
  isOpen,
  type Outbox,
  type Part,
  requestFor,
  type Sender,
  sendHalves,
  type BatchedCallOptions,
} from "../batcher.ts";
import type { Caller } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";

/** A key that does not exist has no `value`, and the version `none`. */
export type WireEntry = Output<"stores.read">["entries"][number];

/**
 * Merges the reads of one turn into a `stores.read`. A read never joins a request that was sent before its call, whose
 * answer could be older than a write that the caller knows of.
 */
export class Reader implements Sender<Part<string>> {
  readonly subject = "The read of store";
  readonly maxItems = limits.maxStoreReadKeys;
  readonly isRead = true;

  constructor(
    private readonly caller: Caller,
    private readonly batcher: Batcher,
  ) {}

  /** Reads the keys atomically, after this client's earlier writes to them. A step of an update does not wait. */
  read(store: string, keys: string[], options: BatchedCallOptions): Promise<WireEntry[]> {
    // An escaped character takes six bytes.
    const bytes = keys.reduce((sum, key) => sum + 6 * key.length + 3, 0);
    const groups = options.isStep ? [] : keys;
    return this.batcher.submit(this, store, [{ items: keys, bytes }], groups, options) as Promise<WireEntry[]>;
  }

  async send(outbox: Outbox, given: readonly Call<Part<string>>[]): Promise<void> {
    const { caller } = this;
    const batch = given.filter(isOpen);
    if (batch.length === 0) return;
    const places = new Map<string, number>();
    for (const call of batch) for (const key of keysOf(call)) if (!places.has(key)) places.set(key, places.size);
    const reply = await requestFor(caller, batch, "read", (options) =>
      caller.call("stores.read", { store: outbox.name, keys: [...places.keys()] }, options),
    );
    if (!(reply instanceof MufakatError)) {
      for (const call of batch) {
        for (const key of keysOf(call)) call.results.push(reply.entries[places.get(key) as number]);
        call.end();
      }
    } else if (batch.length > 1 && reply.details?.["limit"] === "maxStoreReadBytes") {
      await sendHalves(batch, (half) => this.send(outbox, half));
    } else for (const call of batch) call.end(reply);
  }
}

function keysOf({ parts }: Call<Part<string>>): readonly string[] {
  return parts[0]?.items ?? [];
}
