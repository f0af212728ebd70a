import {
  type Batcher,
  type Call,
  isOpen,
  type Outbox,
  outlastCopies,
  type Part,
  requestFor,
  type Sender,
} from "../batcher.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { sleep } from "../clock.ts";
import { bindContext } from "../context.ts";
import { MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import { describeValue, isPromise } from "../values.ts";
import { type Operation, ttlSeconds, valueJson } from "./operations.ts";
import type { Reader, WireEntry } from "./reader.ts";
import { wireBytes, type Writer } from "./writer.ts";

/** One call of `update`. Its only item is its key. */
interface Update extends Part<string> {
  readonly change: (value: unknown) => unknown;
  readonly ttlMs: number | undefined;
  conflicts: number;
}

/** The key's value after a call's function, or what that has thrown. */
type Outcome = { readonly json: RawJson | undefined } | { readonly error: unknown };

const MAX_PAUSE_MS = 32;

/**
 * Runs the waiting `update` functions of one key in order, and writes their result once, if the key's version is
 * unchanged. After a conflict they all run again, together with those that have come since.
 */
export class Updater implements Sender<Update> {
  readonly subject = "The update in store";
  readonly maxItems = Infinity;
  readonly isPerGroup = true;

  constructor(
    private readonly caller: Caller,
    private readonly batcher: Batcher,
    private readonly reader: Reader,
    private readonly writer: Writer,
  ) {}

  async update(
    store: string,
    key: string,
    change: (value: unknown) => unknown,
    options: RequestOptions & { readonly ttlMs?: number | undefined },
  ): Promise<unknown> {
    const { ttlMs } = options;
    ttlSeconds(ttlMs);
    const update = { items: [key], bytes: 0, change: bindContext(change), ttlMs, conflicts: 0 };
    const [outcome] = (await this.batcher.submit(this, store, [update], update.items, options)) as [Outcome];
    if ("error" in outcome) throw outcome.error;
    return outcome.json && this.caller.parse(outcome.json);
  }

  async send({ name: store }: Outbox, batch: readonly Call<Update>[]): Promise<void> {
    const { caller } = this;
    const key = batch[0]?.groups[0] as string;
    const read = await requestFor(caller, batch, "read", (options) =>
      this.reader.read(store, [key], { ...options, isStep: true }),
    );
    if (read instanceof MufakatError) return batch.forEach((call) => call.end(read));
    const { outcomes, operation } = this.runAll(read[0] as WireEntry, batch);
    if (operation !== undefined) {
      // A function may have aborted an earlier call, whose change must then not be written.
      if (![...outcomes.keys()].every(isOpen)) return;
      const write = { items: [operation], bytes: wireBytes(operation) };
      const written = await requestFor(caller, [...outcomes.keys()], "change", (options) =>
        this.writer.write(store, write, [], { ...options, isStep: true }),
      );
      if (written instanceof MufakatError) {
        if (written.code === "version_mismatch") return this.backOff(batch);
        for (const call of batch) call.end(written);
        return outlastCopies(caller, written);
      }
    }
    // A function's error is final only now. Until the write, it may have been about a value that the key never had.
    for (const [call, outcome] of outcomes) {
      call.results.push(outcome);
      call.end();
    }
  }

  /** @returns no operation if no function has changed the value */
  private runAll({ key, value, version }: WireEntry, batch: readonly Call<Update>[]) {
    const outcomes = new Map<Call<Update>, Outcome>();
    let json = value;
    let isChanged = false;
    let ttlMs: number | undefined;
    for (const call of batch) {
      const [update] = call.parts;
      if (update === undefined) continue;
      try {
        // Each function gets a copy of its own, which it may change.
        const { change } = update;
        const copy = json && this.caller.parse(json);
        const next = refusePromise(key, change(copy));
        if (next !== undefined) {
          json = valueJson(this.caller, key, next);
          ttlMs = update.ttlMs ?? ttlMs;
          isChanged = true;
        } else if (json !== undefined && this.differs(copy, json)) {
          const message = `The function that updates key ${describeValue(key)} has changed its argument, but returned undefined. Return the new value.`;
          throw new MufakatError("bad_request", message);
        }
        outcomes.set(call, { json });
      } catch (error) {
        outcomes.set(call, { error });
      }
    }
    const ttl = { ttl: ttlSeconds(ttlMs), keep_ttl: ttlMs === undefined };
    const operation: Operation = { op: "set", key, value: json, ...ttl, if_version: version };
    return { outcomes, operation: isChanged ? operation : undefined };
  }

  /** Whether a copy of a value has been changed since it was parsed. */
  private differs(copy: unknown, json: RawJson): boolean {
    if (typeof copy !== "object" || copy === null) return false;
    const textOf = (value: unknown): string | undefined => {
      try {
        return this.caller.stringify(value).text;
      } catch {
        return undefined;
      }
    };
    const text = textOf(copy);
    // Another client may have formatted the same value differently.
    return text !== json.text && text !== textOf(this.caller.parse(json));
  }

  /**
   * Pauses after every second conflict. An attempt after a pause rarely wins against a process that keeps updating the
   * key, but one right after a conflict starts together with that process's next.
   */
  private async backOff(batch: readonly Call<Update>[]): Promise<void> {
    const { clock } = this.caller;
    let conflicts = 0;
    for (const { parts } of batch) for (const update of parts) conflicts = Math.max(conflicts, ++update.conflicts);
    if (conflicts % 2 === 0) await sleep(clock, Math.min(MAX_PAUSE_MS, 2 ** conflicts) * clock.random());
  }
}

function refusePromise(key: string, result: unknown): unknown {
  if (!isPromise(result)) return result;
  // The call fails, so a later rejection must not end the process as well.
  Promise.resolve(result).catch(() => {});
  throw asyncUpdateError(key);
}

export function asyncUpdateError(key: string): MufakatError {
  const message = `The function that updates key ${describeValue(key)} must be synchronous, because it may run again. To await something, use read, and then set with ifVersion.`;
  return new MufakatError("bad_request", message);
}
