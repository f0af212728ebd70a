/*
 * Merges a client's calls into few requests, and keeps their order where that matters.
 *
 * The unfinished calls on one queue, topic or store wait in its *outbox*. Once per turn of the event loop, those with
 * the same *sender* are taken as a batch. A call names its *groups*, such as a message group or a store's keys. A group
 * is in at most one batch at a time, so that a later call cannot overtake a retry.
 */
import { ChurnSet } from "../../core/kernel/churn.ts";
import { Interrupt } from "../../core/kernel/interrupt.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { abortError, closedError, inRange, MufakatError } from "./errors.ts";

/** Messages, events, operations or keys that go into one request. */
export interface Part<Item = unknown> {
  readonly items: Item[];
  /** An upper bound on their size in the request. */
  bytes: number;
}

/** Sends the batches of one kind of call. */
export interface Sender<Own extends Part = Part> {
  /** Begins an error message, before the outbox's name: "The publish to queue". */
  readonly subject: string;
  /** The most items in a batch. */
  readonly maxItems: number;
  /** A read waits for the earlier calls of its groups, and holds up no call. */
  readonly isRead?: boolean;
  /** Makes each group's calls a batch of their own, with no limit on the batches under way. */
  readonly isPerGroup?: boolean;
  /** It must not reject. A call that it does not end is taken again. */
  send(outbox: Outbox, batch: Call<Own>[]): Promise<void>;
  /** Adds to the error with which a call ends. */
  failure?(error: MufakatError, call: Call<Own>): MufakatError;
}

export interface Call<Own extends Part = Part> {
  readonly sender: Sender<Own>;
  /** The unconfirmed parts, which are sent one after another. Empty once the call has ended. */
  readonly parts: Own[];
  readonly groups: readonly string[];
  /** What the call resolves to. */
  readonly results: unknown[];
  readonly deadlineMs: number;
  /**
   * Whether the call has its own timer. Calls with the default timeout share one per outbox instead, because their
   * deadlines are in the order of the calls.
   */
  readonly hasTimer: boolean;
  isTaken: boolean;
  /** Whether a request that may take effect carries the call's first part. */
  isUncertain: boolean;
  /** Aborts the request that carries the call, unless another call needs it. */
  withdraw: (() => void) | undefined;
  end(error?: MufakatError): void;
}

export interface Outbox {
  readonly name: string;
  /** In the order in which they were made. */
  readonly calls: ChurnSet<Call>;
  /** The groups of the batches under way. */
  readonly busy: Set<string>;
  /** For each sender, its batches under way, and its calls that are in none. */
  readonly loads: Map<Sender, Load>;
  batches: number;
  isDeferred: boolean;
  stopSweep?: (() => void) | undefined;
}

interface Load {
  batches: number;
  waiting: number;
}

export interface BatchedCallOptions extends RequestOptions {
  /** The call is a step of one that was already accepted, so it is not refused at a limit or while closing. */
  readonly isStep?: boolean;
}

/** The most requests in flight for one sender and outbox. Further calls wait and then share a request. */
export const MAX_REQUESTS = 16;
/** The most bytes of items in one request. It leaves room for the outbox's name and the request id. */
export const MAX_PART_BYTES = limits.maxBodyBytes - 4096;
/** A call is timed out this long after its deadline, so that its request can first report a more specific error. */
const SWEEP_MS = 20;
const NO_GROUPS: ReadonlySet<string> = new Set();

export class Batcher {
  private readonly outboxes = new Map<string, Outbox>();
  private items = 0;
  private bytes = 0;
  private onEmpty: (() => void) | undefined;

  /** @param nouns name the items and the calls in the error at the limit */
  constructor(
    private readonly caller: Caller,
    private readonly nouns: readonly [items: string, calls: string],
  ) {
    caller.closers.publishers.add(async () => {
      if (this.items > 0) await new Promise<void>((resolve) => (this.onEmpty = resolve));
    });
  }

  submit<Own extends Part>(
    sender: Sender<Own>,
    name: string,
    parts: Own[],
    groups: readonly string[],
    options: BatchedCallOptions,
  ): Promise<unknown[]> {
    return new Promise((resolve, reject) => {
      const { caller } = this;
      const { signal, timeoutMs = caller.timeoutMs } = options;
      if (signal?.aborted === true) throw abortError(signal);
      const deadlineMs = caller.clock.monotonicMs() + inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs);
      let count = 0;
      let bytes = 0;
      for (const part of parts) {
        count += part.items.length;
        bytes += part.bytes;
      }
      if (options.isStep !== true) this.admit(count, bytes);
      if (count === 0) return resolve([]);
      const outbox = this.outboxOf(name);
      // Schedule the flush before the call joins the outbox. If this throws, the call has failed, and must leave
      // nothing behind for a later flush to send.
      this.flushSoon(outbox);
      const load = loadOf(outbox, sender);
      const stopListening = signal && onAbort(signal, () => call.end(abortError(signal, outcomeOf(call))));
      const hasTimer = options.timeoutMs !== undefined;
      const stopTimer = hasTimer ? caller.clock.after(timeoutMs, () => timeOut(outbox, call)) : undefined;
      const call: Call<Own> = {
        sender,
        parts,
        groups,
        results: [],
        deadlineMs,
        hasTimer,
        isTaken: false,
        isUncertain: false,
        withdraw: undefined,
        end: (error) => {
          if (!outbox.calls.delete(call)) return;
          if (error === undefined) resolve(call.results);
          else reject(sender.failure?.(error, call) ?? error);
          parts.length = 0;
          if (!call.isTaken) load.waiting--;
          call.withdraw?.();
          stopTimer?.();
          stopListening?.();
          this.bytes -= bytes;
          this.items -= count;
          if (this.items === 0) this.onEmpty?.();
          this.flushSoon(outbox);
        },
      };
      this.bytes += bytes;
      this.items += count;
      load.waiting++;
      outbox.calls.add(call);
    });
  }

  private admit(count: number, bytes: number): void {
    // Refuse new calls while closing, or a steady caller would keep `close` waiting.
    if (this.onEmpty !== undefined) throw closedError();
    if (this.items + count <= limits.maxUnconfirmedMessages && this.bytes + bytes <= limits.maxUnconfirmedBytes) return;
    const [items, calls] = this.nouns;
    const message = `At most ${limits.maxUnconfirmedMessages} ${items} and ${limits.maxUnconfirmedBytes} bytes may be unconfirmed: await earlier ${calls}.`;
    throw new MufakatError("limit", message, { retryable: this.items > 0 });
  }

  private outboxOf(name: string): Outbox {
    let outbox = this.outboxes.get(name);
    if (outbox === undefined) {
      outbox = { name, calls: new ChurnSet(), busy: new Set(), loads: new Map(), batches: 0, isDeferred: false };
      this.outboxes.set(name, outbox);
    }
    return outbox;
  }

  private flushSoon(outbox: Outbox): void {
    if (outbox.isDeferred) return;
    this.caller.clock.defer(() => {
      outbox.isDeferred = false;
      for (const [sender, load] of outbox.loads) this.flush(outbox, sender, load);
      if (outbox.batches > 0) outbox.stopSweep ??= this.sweep(outbox);
      else if (!outbox.isDeferred) {
        outbox.stopSweep?.();
        this.outboxes.delete(outbox.name);
      }
    });
    outbox.isDeferred = true;
  }

  private flush(outbox: Outbox, sender: Sender, load: Load): void {
    while (load.waiting > 0 && (sender.isPerGroup === true || load.batches < MAX_REQUESTS)) {
      const batch = nextBatch(outbox, sender, this.caller.clock.monotonicMs());
      if (batch.length === 0) break;
      const batches = sender.isPerGroup ? Map.groupBy(batch, ({ groups }) => groups[0]).values() : [batch];
      for (const each of batches) void this.sendInOrder(outbox, sender, load, each);
    }
  }

  /**
   * Times out the calls that use the default timeout. They have no timer of their own, and may share or wait for a
   * request with a longer timeout.
   */
  private sweep(outbox: Outbox): (() => void) | undefined {
    const { clock } = this.caller;
    const nowMs = clock.monotonicMs();
    for (const call of outbox.calls) {
      if (call.hasTimer) continue;
      const restMs = call.deadlineMs + SWEEP_MS - nowMs;
      if (restMs > 0) return clock.after(Math.ceil(restMs), () => (outbox.stopSweep = this.sweep(outbox)));
      timeOut(outbox, call);
    }
    return undefined;
  }

  private async sendInOrder(outbox: Outbox, sender: Sender, load: Load, batch: Call[]): Promise<void> {
    const holders = sender.isRead ? [] : batch;
    for (const { groups } of holders) for (const group of groups) outbox.busy.add(group);
    for (const call of batch) {
      if (isOpen(call)) load.waiting--;
      call.isTaken = true;
    }
    load.batches++;
    outbox.batches++;
    await sender.send(outbox, batch);
    outbox.batches--;
    load.batches--;
    for (const call of batch) {
      if (isOpen(call)) load.waiting++;
      call.isTaken = false;
    }
    for (const { groups } of holders) for (const group of groups) outbox.busy.delete(group);
    this.flushSoon(outbox);
  }
}

export function isOpen({ parts }: Call): boolean {
  return parts.length > 0;
}

/**
 * Makes one request for some calls. It lasts until the latest of their deadlines, and is aborted once all have ended.
 *
 * @returns the reply, or the request's error. Unless that is definite, the calls of a change stay uncertain, because one
 * may be aborted before its sender has handled the reply.
 */
export async function requestFor<Reply>(
  { clock }: Caller,
  batch: readonly Call[],
  effect: "read" | "change",
  send: (options: RequestOptions) => Promise<Reply>,
): Promise<Reply | MufakatError> {
  const abandoned = new Interrupt();
  let wanted = batch.length;
  let deadlineMs = -Infinity;
  const withdraw = (): void => {
    if (--wanted === 0) abandoned.abort();
  };
  for (const call of batch) {
    call.withdraw = withdraw;
    call.isUncertain = effect === "change";
    deadlineMs = Math.max(deadlineMs, call.deadlineMs);
  }
  const timeoutMs = Math.max(1, Math.floor(deadlineMs - clock.monotonicMs()));
  try {
    return await send({ signal: abandoned as unknown as AbortSignal, timeoutMs });
  } catch (cause) {
    if (cause instanceof MufakatError) {
      if (cause.outcome === "definite") for (const call of batch) call.isUncertain = false;
      return cause;
    }
    // A `trace` hook can throw any value, also after the request was sent.
    const outcome = effect === "change" ? "unknown" : "definite";
    return new MufakatError("outcome_unknown", `The request failed: ${messageOf(cause)}`, { cause, outcome });
  } finally {
    for (const call of batch) call.withdraw = undefined;
  }
}

/** Sends the two halves of a refused batch in order. Repeated halving finds the calls that the node refuses. */
export async function sendHalves<Item>(batch: readonly Item[], send: (half: Item[]) => Promise<void>): Promise<void> {
  for (const half of halvesOf(batch)) await send(half);
}

export function halvesOf<Item>(batch: readonly Item[]): Item[][] {
  return [batch.slice(0, batch.length >> 1), batch.slice(batch.length >> 1)];
}

/**
 * After a request with an unknown outcome, waits until the client's next request tells the cluster to refuse late
 * copies of it (the *floor* of rule Q1). Otherwise a delayed copy could take effect after its group's next call.
 */
export async function outlastCopies(caller: Caller, error: MufakatError): Promise<void> {
  if (error.outcome === "unknown") await caller.floorRaised();
}

function loadOf({ loads }: Outbox, sender: Sender): Load {
  let load = loads.get(sender);
  if (load === undefined) loads.set(sender, (load = { batches: 0, waiting: 0 }));
  return load;
}

/** Chooses the calls for one request. A call that is left out also holds back the later calls of its groups. */
function nextBatch(outbox: Outbox, sender: Sender, nowMs: number): Call[] {
  const { calls } = outbox;
  // A read waits only for earlier calls. If it waited for later ones too, steady writers could starve it.
  const busy = sender.isRead ? NO_GROUPS : outbox.busy;
  const batch: Call[] = [];
  const blocked = new Set<string>();
  const isBlocked = (group: string): boolean => busy.has(group) || blocked.has(group);
  let items = 0;
  let bytes = 0;
  for (const call of calls) {
    if (call.isTaken && (!sender.isRead || call.sender.isRead)) continue;
    if (!call.isTaken && nowMs >= call.deadlineMs) timeOut(outbox, call);
    const { parts, groups } = call;
    if (parts[0] === undefined) continue;
    const mustWait = call.sender !== sender || (busy.size + blocked.size > 0 && groups.some(isBlocked));
    if ((mustWait || parts.length > 1) && !call.sender.isRead) for (const group of groups) blocked.add(group);
    if (mustWait) continue;
    items += parts[0].items.length;
    bytes += parts[0].bytes;
    if (batch.length > 0 && (items > sender.maxItems || bytes > MAX_PART_BYTES)) break;
    batch.push(call);
  }
  return batch;
}

function outcomeOf({ isUncertain }: Call): "unknown" | undefined {
  return isUncertain ? "unknown" : undefined;
}

function timeOut({ name }: Outbox, call: Call): void {
  const outcome = outcomeOf(call);
  const message = `${call.sender.subject} ${name} was not confirmed in time.`;
  call.end(new MufakatError(outcome ? "outcome_unknown" : "no_connection", message, { outcome, retryable: true }));
}
