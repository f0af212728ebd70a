import { limits } from "../kernel/limits.ts";
import { type Clock, randomId, sleep } from "./clock.ts";
import { abortError, closedError, inRange, messageOf, MufakatError } from "./errors.ts";
import { type RawJson, toRawJson } from "./json.ts";
import { type NodeOptions, Nodes } from "./nodes.ts";
import { type Input, type OperationName, type Output, routes } from "./operations.ts";
import type { RemoteNode } from "./remote-node.ts";
import type { Route } from "./transport.ts";

/** The options of every call. */
export interface RequestOptions {
  readonly signal?: AbortSignal | undefined;
  /** The time for all attempts, on top of any wait that the call asks for. Defaults to the client's. */
  readonly timeoutMs?: number | undefined;
}

export interface CallOptions extends RequestOptions {
  /** Makes a change to locks, sessions or queues execute once, even if another process repeats it. */
  readonly idempotencyKey?: string | undefined;
  /** Executing the call twice does no harm, so it may be retried after an unknown outcome. */
  readonly repeatable?: boolean | undefined;
  /** The time for one attempt, on top of its wait, before the next node is tried. */
  readonly attemptMs?: number | undefined;
  /** Stop retrying after this long, once there have been as many attempts as nodes. */
  readonly retryMs?: number | undefined;
  /** Called just before each attempt. The result belongs to the last attempt. */
  readonly onSend?: (() => void) | undefined;
  /** Called when a `queues.subscribe` has confirmed its acks and waits. Only the connection reports that. */
  readonly onWaiting?: (() => void) | undefined;
}

export interface CallerOptions extends NodeOptions {
  readonly timeoutMs?: number | undefined;
  readonly parse?: ((text: string) => unknown) | undefined;
  readonly stringify?: ((value: unknown) => string) | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

/** Covers a silent node, a node that waits five seconds for a leader, and a third attempt. */
const DEFAULT_TIMEOUT_MS = 15_000;
const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 500;
/** These operations would execute again in spite of an idempotency key. */
const IGNORES_KEY = /^(cache\.|cluster\.|queues\.(receive|subscribe))/;
/** Another node may not have these errors, but waiting a few seconds will not cure them. */
const LASTING: ReadonlySet<string> = new Set(["internal", "disk_full", "store_full", "no_ledger", "quorum_at_risk"]);

/**
 * Runs operations on a cluster, with the one set of retry rules that locks, queues, the cache and the ledger share.
 *
 * A temporary failure is retried on the next node until the deadline. After an unknown outcome, a call is retried only
 * if it is a read, is deduplicated (rule Q1), or is declared repeatable. Once any attempt's outcome is unknown, a later
 * refusal does not make the call's outcome definite (rule Q2).
 */
export class Caller {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Set as soon as {@link close} is called. Calls still work until the closers have finished. */
  isClosing = false;
  /** {@link close} awaits each stage in turn: handlers may still publish, and publishes may rely on a lock. */
  readonly closers = {
    workers: new Set<() => Promise<unknown>>(),
    publishers: new Set<() => Promise<unknown>>(),
    leases: new Set<() => Promise<unknown>>(),
  };
  private readonly nodes: Nodes;
  private readonly ids = new RequestIds();
  private closing: Promise<void> | undefined;
  private isClosed = false;

  constructor(private readonly options: CallerOptions) {
    this.clock = options.clock;
    this.timeoutMs = inRange("timeoutMs", options.timeoutMs ?? DEFAULT_TIMEOUT_MS, 1, limits.maxRetryMs);
    this.nodes = new Nodes(options);
  }

  /** A retry of an operation that waits asks only for the rest of the wait. @throws {MufakatError} */
  async call<Name extends OperationName>(
    name: Name,
    given: Input<Name>,
    options: CallOptions = {},
  ): Promise<Output<Name>> {
    const { clock, nodes, ids } = this;
    const { signal, idempotencyKey, onWaiting, attemptMs = Infinity, retryMs = Infinity } = options;
    const route = routeOf(name, options);
    let input: Fields = given ?? {};
    const waitMs = waitOf(route, input);
    const startMs = clock.monotonicMs();
    const budgetMs = waitMs + inRange("timeoutMs", options.timeoutMs ?? this.timeoutMs, 1, limits.maxRetryMs);
    const hasKey = idempotencyKey !== undefined && !IGNORES_KEY.test(name);
    const sequence =
      route.takesId === true && !hasKey && input["request_id"] === undefined ? ids.take(clock.wallMs()) : 0;
    const isDeduplicated = hasKey || route.takesId === true;
    const history = new Failures(route.isRead === true, isDeduplicated);
    try {
      for (let attempts = 1, elapsedMs = 0; ; attempts++) {
        let node: RemoteNode | undefined;
        try {
          if (this.isClosed) throw closedError();
          if (signal?.aborted === true) throw abortError(signal);
          node = nodes.choose(name, input["queue"]) ?? (await this.connect(budgetMs - elapsedMs, signal));
          elapsedMs = clock.monotonicMs() - startMs;
          const restMs = attempts === 1 ? waitMs : Math.max(0, Math.ceil(waitMs - elapsedMs));
          if (restMs < waitMs && route.wait !== undefined) input = { ...input, [route.wait[0]]: restMs / 1000 };
          if (sequence > 0) input = { ...input, request_id: ids.print(sequence) };
          options.onSend?.();
          const timeoutMs = Math.min(budgetMs - elapsedMs, restMs + attemptMs);
          return (await node.send(
            { name, route, input, idempotencyKey, onWaiting },
            timeoutMs,
            signal,
          )) as Output<Name>;
        } catch (thrown) {
          const error = history.add(thrown);
          if (!error.retryable) throw history.summary(error);
          if (node !== undefined && error.code !== "limit") nodes.failed(node);
          if (history.isUnknown && !isDeduplicated && options.repeatable !== true) throw history.summary(error);
          const failedAtMs = clock.monotonicMs() - startMs;
          const triedAll = node === undefined || attempts >= nodes.size;
          if (triedAll && (failedAtMs >= retryMs || LASTING.has(error.code))) throw history.summary(error);
          const pauseMs = Math.min(MAX_PAUSE_MS, FIRST_PAUSE_MS * 2 ** (attempts - 1)) * (0.5 + clock.random() / 2);
          // The deadline would cut another slow refusal short, and so turn a definite failure into an unknown outcome.
          const nextMs = error.code === "no_leader" && triedAll ? failedAtMs - elapsedMs : FIRST_PAUSE_MS;
          if (failedAtMs + pauseMs + nextMs >= budgetMs) throw history.summary(error);
          // The next round reports an abort.
          await sleep(clock, pauseMs, signal).catch(() => {});
          elapsedMs = clock.monotonicMs() - startMs;
          // ↯ The machine sleeps for an hour, the cluster forgets the request id, and the retry publishes again.
          if (elapsedMs >= budgetMs || ids.hasExpired(sequence, clock.wallMs())) throw history.summary(error);
        }
      }
    } finally {
      ids.finish(sequence);
    }
  }

  /** Writes a message or a cached value with the user's `stringify`. */
  stringify(value: unknown): RawJson {
    return toRawJson(value, this.options.stringify);
  }

  /** Reads a message or a cached value with the user's `parse`. */
  parse({ text }: RawJson): unknown {
    try {
      return (this.options.parse ?? JSON.parse)(text);
    } catch (cause) {
      throw new MufakatError("bad_reply", `The value cannot be parsed: ${messageOf(cause)}`, { cause });
    }
  }

  close(): Promise<void> {
    this.isClosing = true;
    return (this.closing ??= this.closeInStages());
  }

  private async closeInStages(): Promise<void> {
    for (const stage of Object.values(this.closers)) await Promise.allSettled([...stage].map((close) => close()));
    this.isClosed = true;
    this.nodes.close();
  }

  private connect(timeoutMs: number, signal: AbortSignal | undefined): Promise<RemoteNode> {
    let cleanUp = (): void => {};
    return new Promise<RemoteNode>((resolve, reject) => {
      const aborted = (): void => signal && reject(abortError(signal));
      const stopTimer = this.clock.after(timeoutMs, () => reject(this.nodes.failure()));
      signal?.addEventListener("abort", aborted);
      cleanUp = () => {
        stopTimer();
        signal?.removeEventListener("abort", aborted);
      };
      this.nodes.connect().then(resolve, reject);
    }).finally(() => cleanUp());
  }
}

function routeOf(name: OperationName, { idempotencyKey: key }: CallOptions): Route {
  if (!Object.hasOwn(routes, name))
    throw new MufakatError("not_found", `There is no operation ${JSON.stringify(name)}.`);
  // Other text does not survive in an HTTP header, and the key must be the same on every transport.
  if (key !== undefined && !/^[!-~]([ -~]*[!-~])?$/.test(key)) {
    throw new MufakatError("bad_request", "idempotencyKey must be printable ASCII, without a space at either end.");
  }
  return routes[name];
}

/** An invalid wait counts as none here; the node refuses it. */
function waitOf({ wait }: Route, input: Fields): number {
  const waitMs = wait === undefined ? 0 : Number(input[wait[0]] ?? wait[1]) * 1000;
  return waitMs > 0 && waitMs <= limits.maxWaitMs ? waitMs : 0;
}

/** The failed attempts of one call. */
class Failures {
  private unknown: MufakatError | undefined;
  private refusal: MufakatError | undefined;

  constructor(
    private readonly isRead: boolean,
    private readonly isDeduplicated: boolean,
  ) {}

  get isUnknown(): boolean {
    return this.unknown !== undefined;
  }

  add(cause: unknown): MufakatError {
    const error = cause instanceof MufakatError ? cause : new MufakatError("bad_request", messageOf(cause), { cause });
    if (error.outcome === "unknown" && !this.isRead) this.unknown = error;
    if (error.status !== undefined) this.refusal = error;
    return error;
  }

  /** ↯ One node accepts a request and falls silent; the next has no leader and reports a definite failure. */
  summary(last: MufakatError): MufakatError {
    const { unknown } = this;
    if (last.retryable && unknown !== undefined) {
      const message = `${unknown.message} The request may have taken effect, or still may.`;
      return unknown.status === undefined ? new MufakatError("outcome_unknown", message, unknown) : unknown;
    }
    const error = last.retryable ? (this.refusal ?? last) : last;
    // The state machine answers a deduplicated retry with the first attempt's result.
    const isDecided =
      this.isDeduplicated && /^(not_held|not_owner|lock_held|stale_|deadlock|session_)/.test(error.code);
    const outcome = unknown === undefined || isDecided ? "definite" : "unknown";
    return Object.assign(error.outcome === outcome ? error : new MufakatError(error.code, error.message, error), {
      outcome,
    });
  }
}

/** Numbers this client's changes to queues, so that the cluster executes each once (rule Q1). */
class RequestIds {
  private readonly client = randomId();
  /** The wall time at which each unfinished request began. */
  private readonly unfinished = new Map<number, number>();
  private next = 1;
  private floor = 1;

  take(wallMs: number): number {
    this.unfinished.set(this.next, wallMs);
    return this.next++;
  }

  print(sequence: number): string {
    return `${this.client}:${sequence}:${this.floor}`;
  }

  hasExpired(sequence: number, wallMs: number): boolean {
    return wallMs - (this.unfinished.get(sequence) ?? wallMs) > limits.maxRetryMs;
  }

  finish(sequence: number): void {
    if (!this.unfinished.delete(sequence)) return;
    while (this.floor < this.next && !this.unfinished.has(this.floor)) this.floor++;
  }
}
