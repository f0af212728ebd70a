import { ChurnSet } from "../../../core/kernel/churn.ts";
import { Interrupt } from "../../../core/kernel/interrupt.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import { fits, type Part } from "./messages.ts";

/** The parts of publishing that differ between a queue's messages and a topic's events. */
export interface Destination<Given, Wire, Published> {
  /** Also names the request field that holds the queue's or topic's name. */
  readonly kind: "queue" | "topic";
  /** Serialises the items, so that later changes to their objects are not published, and splits them at the limits. */
  split(items: readonly Given[]): Part<Wire>[];
  /** The groups whose order the items must keep. */
  groupsOf(items: readonly Given[]): string[];
  /** @returns a result for each item */
  send(name: string, items: Wire[], options: RequestOptions): Promise<Published[]>;
}

/** One call of `publish` or `publishBatch`. Its parts are sent one after another. */
interface Publish {
  /** The unconfirmed parts. Empty once the call has ended. */
  readonly parts: Part<unknown>[];
  readonly groups: readonly string[];
  readonly published: unknown[];
  readonly deadlineMs: number;
  /**
   * Whether the call has its own timer. Calls with the default timeout share one per queue or topic instead, because
   * their deadlines are in the order of the calls.
   */
  readonly hasTimer: boolean;
  /**
   * Set while a request carries this call's first part. Calling it aborts the request, unless another call needs it.
   */
  withdraw?: (() => void) | undefined;
  end(error?: MufakatError): void;
}

/** The unfinished publishes to one queue or topic. */
interface Outbox {
  readonly kind: string;
  readonly name: string;
  /** In the order of the calls. */
  readonly publishes: ChurnSet<Publish>;
  /** The message groups that have a request under way. */
  readonly busy: Set<string>;
  requests: number;
  isDeferred: boolean;
  stopSweep?: (() => void) | undefined;
}

/** Shared by the calls of a request that a full queue has refused, while they are retried in smaller requests. */
interface FullQueue {
  /** The last refusal of a single call. */
  error?: MufakatError;
  /** The number of messages in the call that got `error`. */
  messages?: number | undefined;
}

/**
 * The most requests in flight per queue. Further publishes wait and then share a request. A request that a full queue
 * has refused may be split into up to this many more.
 */
const MAX_REQUESTS = 16;
/** A call is timed out this long after its deadline, so that its request can first report a more specific error. */
const SWEEP_MS = 20;

/**
 * Combines one client's publishes into a request per queue or topic and turn of the event loop. A message group is in
 * at most one request at a time, so that a later message cannot overtake a retry.
 */
export class Publisher<Given, Wire, Published> {
  private readonly outboxes = new Map<string, Outbox>();
  private messages = 0;
  private bytes = 0;
  private onEmpty: (() => void) | undefined;

  constructor(
    private readonly caller: Caller,
    private readonly destination: Destination<Given, Wire, Published>,
  ) {
    caller.closers.publishers.add(async () => {
      if (this.messages > 0) await new Promise<void>((resolve) => (this.onEmpty = resolve));
    });
  }

  publish(name: string, messages: readonly Given[], options: RequestOptions = {}): Promise<Published[]> {
    return new Promise((resolve, reject) => {
      const { caller } = this;
      const { signal, timeoutMs = caller.timeoutMs } = options;
      if (signal?.aborted === true) throw abortError(signal);
      // Refuse new publishes while closing, or a steady publisher would keep `close` waiting.
      if (this.onEmpty !== undefined) throw closedError();
      const deadlineMs = caller.clock.monotonicMs() + inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs);
      const parts = this.destination.split(messages);
      const count = messages.length;
      if (count === 0) return resolve([]);
      const bytes = parts.reduce((sum, part) => sum + part.bytes, 0);
      if (this.messages + count > limits.maxUnconfirmedMessages || this.bytes + bytes > limits.maxUnconfirmedBytes) {
        const message = `At most ${limits.maxUnconfirmedMessages} messages and ${limits.maxUnconfirmedBytes} bytes may be unconfirmed: await earlier publishes.`;
        throw new MufakatError("limit", message, { retryable: this.messages > 0 });
      }
      const outbox = this.outboxOf(name);
      // Schedule the flush before the call joins the outbox. If this throws, the call has failed, and must leave
      // nothing behind for a later flush to send.
      this.flushSoon(outbox);
      const aborted = (): void => signal && publish.end(abortError(signal, publish.withdraw && "unknown"));
      const stopListening = onAbort(signal, aborted);
      const hasTimer = options.timeoutMs !== undefined;
      const stopTimer = hasTimer ? caller.clock.after(timeoutMs, () => timeOut(outbox, publish)) : undefined;
      const publish: Publish = {
        parts,
        groups: this.destination.groupsOf(messages),
        published: [],
        deadlineMs,
        hasTimer,
        withdraw: undefined,
        end: (error) => {
          if (!outbox.publishes.delete(publish)) return;
          if (error === undefined) resolve(publish.published as Published[]);
          else reject(withProgress(error, publish));
          parts.length = 0;
          publish.withdraw?.();
          stopTimer?.();
          stopListening();
          this.bytes -= bytes;
          this.messages -= count;
          if (this.messages === 0) this.onEmpty?.();
          this.flushSoon(outbox);
        },
      };
      this.bytes += bytes;
      this.messages += count;
      outbox.publishes.add(publish);
    });
  }

  private outboxOf(name: string): Outbox {
    const outbox = this.outboxes.get(name) ?? {
      kind: this.destination.kind,
      name,
      publishes: new ChurnSet(),
      busy: new Set(),
      requests: 0,
      isDeferred: false,
    };
    this.outboxes.set(name, outbox);
    return outbox;
  }

  private flushSoon(outbox: Outbox): void {
    if (outbox.isDeferred) return;
    this.caller.clock.defer(() => {
      while (outbox.requests < MAX_REQUESTS) {
        const batch = nextBatch(outbox, this.caller.clock.monotonicMs());
        if (batch.length === 0) break;
        void this.sendInOrder(outbox, batch);
      }
      outbox.isDeferred = false;
      if (outbox.requests > 0) outbox.stopSweep ??= this.sweep(outbox);
      else {
        outbox.stopSweep?.();
        this.outboxes.delete(outbox.name);
      }
    });
    outbox.isDeferred = true;
  }

  /**
   * Times out the calls that use the default timeout. They have no timer of their own, and may share or wait for a
   * request with a longer timeout.
   */
  private sweep(outbox: Outbox): (() => void) | undefined {
    const { clock } = this.caller;
    const nowMs = clock.monotonicMs();
    for (const publish of outbox.publishes) {
      if (publish.hasTimer) continue;
      const restMs = publish.deadlineMs + SWEEP_MS - nowMs;
      if (restMs > 0) return clock.after(Math.ceil(restMs), () => (outbox.stopSweep = this.sweep(outbox)));
      timeOut(outbox, publish);
    }
    return undefined;
  }

  private async sendInOrder(outbox: Outbox, batch: readonly Publish[]): Promise<void> {
    const groups = batch.flatMap((publish) => publish.groups);
    for (const group of groups) outbox.busy.add(group);
    outbox.requests++;
    await this.send(outbox, batch);
    outbox.requests--;
    for (const group of groups) outbox.busy.delete(group);
    this.flushSoon(outbox);
  }

  private async send(outbox: Outbox, given: readonly Publish[], full: FullQueue = {}): Promise<void> {
    const batch = given.filter(({ parts }) => parts.length > 0);
    const [first] = batch;
    if (first === undefined) return;
    if (full.error !== undefined && batch.length > 1) return this.sendSingly(outbox, batch, full);
    const error = knownRefusal(full, first) ?? (await this.request(outbox.name, batch).catch(asSendError));
    if (error === undefined) return;
    const isInvalid = error.outcome === "definite" && /^(bad_request|too_large)$/.test(error.code);
    const isFull = error.outcome === "definite" && String(error.details?.["limit"]).startsWith("queueMax");
    if ((isInvalid || isFull) && batch.length > 1 && !error.message.startsWith(`${outbox.kind}:`)) {
      // The node refuses the whole request. Halving it finds the invalid messages, or those that still fit into a
      // bounded queue, and keeps the order of the others.
      await this.send(outbox, batch.splice(0, batch.length >> 1), full);
      return this.send(outbox, batch, full);
    }
    if (isFull && error !== full.error) Object.assign(full, { error, messages: first.parts[0]?.messages.length });
    for (const publish of batch) publish.end(error);
    const groups = new Set(batch.flatMap((publish) => publish.groups));
    if (isInvalid || groups.size === 0) return;
    if (error.code !== "aborted") cancelGroups(outbox, groups, error);
    // Wait until the client's next request tells the cluster to refuse late copies of this one (the *floor* of
    // rule Q1). Otherwise a delayed copy could be stored after the group's next message.
    if (error.outcome === "unknown") await this.caller.floorRaised();
  }

  /**
   * Sends each call in its own request, because in a full queue only small calls and duplicates may still fit. Calls
   * that have no group in common are sent concurrently.
   */
  private async sendSingly(outbox: Outbox, batch: Publish[], full: FullQueue): Promise<void> {
    while (batch.length > 0) {
      const groups = new Set<string>();
      const end = batch.findIndex((publish, at) => {
        if (at === MAX_REQUESTS || publish.groups.some((group) => groups.has(group))) return true;
        for (const group of publish.groups) groups.add(group);
        return false;
      });
      const together = batch.splice(0, end === -1 ? batch.length : end);
      await Promise.all(together.map((publish) => this.send(outbox, [publish], full)));
    }
  }

  private async request(name: string, batch: readonly Publish[]): Promise<undefined> {
    const { caller } = this;
    const abandoned = new Interrupt();
    let wanted = batch.length;
    const withdraw = (): void => {
      if (--wanted === 0) abandoned.abort();
    };
    for (const publish of batch) publish.withdraw = withdraw;
    const lists = batch.map(({ parts }) => parts[0]?.messages ?? []);
    const restMs = Math.max(...batch.map(({ deadlineMs }) => deadlineMs)) - caller.clock.monotonicMs();
    const options = { signal: abandoned as unknown as AbortSignal, timeoutMs: Math.max(1, Math.floor(restMs)) };
    const results = await this.destination.send(name, lists.flat() as Wire[], options);
    let at = 0;
    batch.forEach((publish, index) => {
      for (let left = lists[index]?.length ?? 0; left > 0; left--) publish.published.push(results[at++]);
      publish.withdraw = undefined;
      publish.parts.shift();
      if (publish.parts.length === 0) publish.end();
    });
  }
}

/** Chooses the calls for one request. A call that is left out also holds back later calls for its message groups. */
function nextBatch(outbox: Outbox, nowMs: number): Publish[] {
  const { publishes, busy } = outbox;
  const batch: Publish[] = [];
  const blocked = new Set<string>();
  const isBlocked = (group: string): boolean => busy.has(group) || blocked.has(group);
  let messages = 0;
  let bytes = 0;
  for (const publish of publishes) {
    if (publish.withdraw !== undefined) continue;
    if (nowMs >= publish.deadlineMs) timeOut(outbox, publish);
    const { parts, groups } = publish;
    if (parts[0] === undefined) continue;
    const mustWait = groups.some(isBlocked);
    if (mustWait || parts.length > 1) for (const group of groups) blocked.add(group);
    if (mustWait) continue;
    messages += parts[0].messages.length;
    bytes += parts[0].bytes;
    if (!fits(messages, bytes)) break;
    batch.push(publish);
  }
  return batch;
}

/**
 * Skips the request if a call with as many messages or fewer was just refused. A call with a dedupe id is sent, because
 * a duplicate needs no room.
 */
function knownRefusal({ error, messages = 0 }: FullQueue, { parts: [own] }: Publish): MufakatError | undefined {
  if (error?.details?.["limit"] !== "queueMaxMessages" || own === undefined) return undefined;
  const isHopeless = own.messages.length >= messages && own.messages.every(lacksDedupeId);
  return isHopeless ? error : undefined;
}

function lacksDedupeId(message: unknown): boolean {
  return (message as { readonly dedupe_id?: string }).dedupe_id === undefined;
}

/** Fails the calls that wait behind a failed request, so that their caller can repeat them all in order. */
function cancelGroups({ kind, publishes }: Outbox, groups: Set<string>, cause: MufakatError): void {
  const message = `An earlier publish ${kind === "queue" ? "of the group" : "to the topic"} failed: ${cause.message}`;
  for (const publish of publishes) {
    if (!publish.groups.some((group) => groups.has(group))) continue;
    for (const group of publish.groups) groups.add(group);
    publish.end(new MufakatError("cancelled", message, { cause, retryable: cause.retryable }));
  }
}

/** A `trace` hook can throw any value, also after the request was sent. */
function asSendError(cause: unknown): MufakatError {
  if (cause instanceof MufakatError) return cause;
  return new MufakatError("outcome_unknown", `The publish failed: ${messageOf(cause)}`, { cause, outcome: "unknown" });
}

function timeOut({ kind, name }: Outbox, publish: Publish): void {
  const outcome = publish.withdraw && "unknown";
  const message = `The publish to ${kind} ${name} was not confirmed in time.`;
  publish.end(new MufakatError(outcome ? "outcome_unknown" : "no_connection", message, { outcome, retryable: true }));
}

/** A call that has published some parts had an effect, so its failure is never definite. */
function withProgress(error: MufakatError, { published, parts }: Publish): MufakatError {
  const { code, message, retryable, status, url, cause } = error;
  const uncertain = error.outcome === "unknown" ? parts[0]?.messages.length : 0;
  const details = { ...error.details, published: [...published], uncertain };
  const outcome = published.length > 0 ? "unknown" : error.outcome;
  return new MufakatError(code, message, { retryable, status, url, cause, details, outcome });
}
