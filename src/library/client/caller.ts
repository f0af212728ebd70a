import { messageOf } from "../../core/kernel/thrown.ts";
import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import type { JobFailureListener } from "./backend-access.ts";
import { type Clock, type NetworkClock, networkClockOf, sleep } from "./clock.ts";
import { type ConnectionState, ConnectionWatch, PROBE_MS } from "./connection-watch.ts";
import { abortError, closedError, connectionError, inRange, MufakatError } from "./errors.ts";
import { inClientTerms } from "./field-names.ts";
import { type RawJson, toRawJson } from "./json.ts";
import { type NodeOptions, Nodes } from "./nodes.ts";
import { type Input, type OperationName, type Output, routes } from "./operations.ts";
import type { RemoteNode } from "./remote-node.ts";
import { RequestIds } from "./request-ids.ts";
import { type Repetition, Retries } from "./retries.ts";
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
  /** Stop retrying after this long, once every reachable node has been tried. */
  readonly retryMs?: number | undefined;
  /** Called just before each attempt. The result belongs to the last attempt. */
  readonly onSend?: (() => void) | undefined;
  /** Called when a `queues.subscribe` has had its acks confirmed and starts to wait. Only a WebSocket reports this. */
  readonly onWaiting?: (() => void) | undefined;
}

/** The options that only the client's own code passes. */
interface InnerOptions extends CallOptions {
  /** The queue, for a call whose input does not name it. It is used to choose the node, and appears in errors. */
  readonly queue?: string | undefined;
  /** For a call whose input has no single key, the cache key whose home node should get the request. */
  readonly key?: string | undefined;
  /** Replaces the operation's route, for a call that needs less of its reply. */
  readonly route?: Route | undefined;
  /** The user wrote the API's own fields, so an error names those and not the client's options. */
  readonly isVerbatim?: boolean | undefined;
  /** Ends the call at a temporary refusal that its caller handles better, unless an attempt may have taken effect. */
  readonly isFinal?: ((error: MufakatError) => boolean) | undefined;
}

/** Wraps a call and its retries. It must invoke `call` once, before any `await`, so that requests keep their order. */
export type TraceHook = <Result>(
  operation: OperationName,
  call: (traceparent?: string, tracestate?: string) => Promise<Result>,
) => Promise<Result>;

export interface CloseOptions {
  /** After this long, the client stops waiting for handlers and publishes. Defaults to `closeTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

/**
 * `replaced`: a restored or recreated cluster has taken the place of the old one, and has had no request yet.
 * `closing`: {@link Caller.close} has begun, and none of `closers` has run yet.
 * `closeTimedOut`: the time limit of `close` has passed.
 */
type CallerEvent = "replaced" | "closing" | "closeTimedOut";

export interface CallerOptions extends NodeOptions {
  readonly name?: string | undefined;
  /**
   * Adds the operation and its subject to error messages. The CLI and the gateway pass a node's message on unchanged.
   */
  readonly namesCalls?: boolean;
  readonly closeTimeoutMs?: number | undefined;
  readonly onConnectionChange?: ((state: ConnectionState, cause?: MufakatError) => void) | undefined;
  readonly trace?: TraceHook | undefined;
  readonly timeoutMs?: number | undefined;
  readonly parse?: ((text: string) => unknown) | undefined;
  readonly stringify?: ((value: unknown) => string) | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Long enough for three attempts: one at an unresponsive node, one at a node that waits 5 s for a leader, and one more.
 */
const DEFAULT_TIMEOUT_MS = 15_000;
/** After the time limit of `close`, the last releases of locks, permits and messages get this long to be sent. */
const CLOSE_GRACE_MS = 250;
/** Once the client is closing, a call that waits, for example for a lock, is aborted after this long. */
export const CLOSING_WAIT_MS = 1_000;
/** The fields that name what an operation works on. */
const SUBJECTS = ["store", "topic", "queue", "lock_name", "semaphore", "resource", "key"];

/**
 * Runs operations on a cluster for the locks, queues, cache and ledger of the client. {@link Nodes} chooses the node
 * for each attempt, and {@link Retries} decides whether there is another.
 */
export class Caller {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Tells operators which process holds a lock or works on a queue. */
  readonly name: string;
  readonly watch: ConnectionWatch;
  readonly nodes: Nodes;
  /** Set as soon as {@link close} is called. Calls still work until the closers have finished. */
  isClosing = false;
  /**
   * The tasks that {@link close} runs, one stage after another. The order matters: a worker's handler may still
   * publish, and a publish may rely on a lock.
   */
  readonly closers = {
    workers: new Set<() => Promise<unknown>>(),
    publishers: new Set<() => Promise<unknown>>(),
    leases: new Set<() => Promise<unknown>>(),
  };
  private readonly listeners: Record<CallerEvent, Set<() => void>> = {
    replaced: new Set(),
    closing: new Set(),
    closeTimedOut: new Set(),
  };
  private readonly networkClock: NetworkClock;
  private readonly ids = new RequestIds();
  private closing: Promise<void> | undefined;
  private isClosed = false;
  private readonly jobUsers = new Set<JobFailureListener>();
  private servesOnlyJobs = true;
  private giveUp: (() => void) | undefined;

  constructor(private readonly options: CallerOptions) {
    this.clock = options.clock;
    this.networkClock = networkClockOf(options.clock);
    this.timeoutMs = inRange("timeoutMs", options.timeoutMs ?? DEFAULT_TIMEOUT_MS, 1, limits.maxRetryMs);
    this.name = options.name ?? "client";
    this.nodes = new Nodes({ ...options, clock: this.networkClock }, () => this.emit("replaced"));
    this.watch = new ConnectionWatch(this.clock, () => this.probe(), options.onConnectionChange);
  }

  /**
   * Why the cluster is unreachable, if the cause is temporary. Reading this starts a probe if one is due, so the outage
   * can end even if no call is made.
   */
  get outage(): MufakatError | undefined {
    this.watch.check();
    return this.watch.cause?.retryable ? this.watch.cause : undefined;
  }

  /** Whether the user has replaced `JSON.parse`. */
  get hasParser(): boolean {
    return this.options.parse !== undefined;
  }

  /** @returns a function that removes the listener */
  on(event: CallerEvent, listener: () => void): () => void {
    this.listeners[event].add(listener);
    return () => void this.listeners[event].delete(listener);
  }

  /**
   * Registers a BullMQ object as a user of this client, and returns a function that unregisters it. When the last one
   * is gone, the client disconnects so that the process can exit. The next call connects again. A client that has also
   * made other calls stays connected, because locks and deliveries may depend on its connections.
   */
  retainForJobs(user: JobFailureListener): () => void {
    this.networkClock.useRealTime();
    this.jobUsers.add(user);
    return () => {
      this.jobUsers.delete(user);
      if (this.jobUsers.size === 0 && this.servesOnlyJobs) this.nodes.disconnect();
    };
  }

  /**
   * Checks that the cluster is still the same. Holders of locks and deliveries call this every second, so that they
   * learn of a replaced cluster before their next request.
   */
  verifyCluster(onRefused: (error: MufakatError) => void): void {
    // A restore invalidates the access tokens, so `unauthorized` may be the only sign of it that the client gets.
    this.nodes.verify().catch((error: MufakatError) => error.code === "unauthorized" && onRefused(error));
  }

  /**
   * Runs an operation, with retries. If it includes a wait, a retry waits only for the remaining time.
   * @throws {MufakatError}
   */
  call<Name extends OperationName>(name: Name, input: Input<Name>, options?: InnerOptions): Promise<Output<Name>> {
    const { trace } = this.options;
    if (trace === undefined) return this.run(name, input, options);
    return trace(name, (traceparent, tracestate) => this.run(name, input, options, traceparent, tracestate));
  }

  /**
   * Like {@link call}, but a call that includes a wait fails soon after the client begins to close. Otherwise a handler
   * that awaits it would hold up `close`.
   */
  async callUntilClosing<Name extends OperationName>(
    name: Name,
    input: Input<Name>,
    options: InnerOptions,
  ): Promise<Output<Name>> {
    if (waitOf(routeOf(name, options), input ?? {}) === 0) return this.call(name, input, options);
    const { signal } = options;
    const stop = new AbortController();
    const abort = (): void => stop.abort(signal?.reason);
    // The delay lets a call succeed if it turns out not to have to wait.
    const abortSoon = (): void => void cleanUps.push(this.clock.after(CLOSING_WAIT_MS, abort));
    const cleanUps = [onAbort(signal, abort), this.on("closing", abortSoon)];
    if (signal?.aborted) abort();
    if (this.isClosing) abortSoon();
    try {
      return await this.call(name, input, { ...options, signal: stop.signal });
    } catch (error) {
      const isClosed = (error as MufakatError).code === "aborted" && !signal?.aborted;
      throw isClosed ? naming(closedError((error as MufakatError).outcome), name, input ?? {}, {}) : error;
    } finally {
      for (const cleanUp of cleanUps) cleanUp();
    }
  }

  private async run<Name extends OperationName>(
    name: Name,
    given: Input<Name>,
    options: InnerOptions = {},
    traceparent?: string,
    tracestate?: string,
  ): Promise<Output<Name>> {
    const { networkClock: clock, nodes, ids } = this;
    const { signal, idempotencyKey, onWaiting, attemptMs = Infinity, retryMs = Infinity } = options;
    const route = options.route ?? routeOf(name, options);
    let input: Fields = given ?? {};
    // With a topic or a store, `key` is not a cache key, and must not choose the node.
    const key = (input["topic"] ?? input["store"]) === undefined ? (input["key"] ?? options.key) : undefined;
    const waitMs = waitOf(route, input);
    const startMs = clock.monotonicMs();
    const budgetMs = waitMs + inRange("timeoutMs", options.timeoutMs ?? this.timeoutMs, 1, limits.maxRetryMs);
    const startWallMs = clock.wallMs();
    const needsId = route.takesId === true && idempotencyKey === undefined && input["request_id"] === undefined;
    const sequence = needsId ? ids.take() : undefined;
    let retries: Retries | undefined;
    this.servesOnlyJobs &&= isOfBullmq(name, route) || name === "cluster.status";
    try {
      for (let elapsedMs = 0; ; elapsedMs = clock.monotonicMs() - startMs) {
        let node: RemoteNode | undefined;
        try {
          if (this.isClosed) throw closedError();
          if (signal?.aborted) throw abortError(signal);
          const wallMs = retries === undefined ? startWallMs : clock.wallMs();
          node = nodes.choose(name, shardKeyOf(route, input) ?? options.queue, key, wallMs);
          if (node === undefined) {
            node = await this.connect(key, budgetMs - elapsedMs, signal);
            elapsedMs = clock.monotonicMs() - startMs;
          }
          if (retries !== undefined) {
            // Check the wall clock too. If this machine has slept for long, the cluster has forgotten the request's id,
            // and would execute a retry a second time.
            if (clock.wallMs() - startWallMs > waitMs + limits.maxRetryMs || !retries.mayTry(node, elapsedMs)) break;
          } else if (elapsedMs >= budgetMs) {
            // After a stall of this process, the link can open before the overdue timer fires.
            throw connectionError(node.url, `no reply within ${Math.round(budgetMs)} ms`, "definite");
          }
          const restMs = retries === undefined ? waitMs : Math.max(0, Math.ceil(waitMs - elapsedMs));
          if (restMs < waitMs && route.wait !== undefined) input = { ...input, [route.wait[0]]: restMs / 1000 };
          if (sequence !== undefined) input = { ...input, request_id: ids.print(sequence) };
          options.onSend?.();
          const timeoutMs = Math.min(budgetMs - elapsedMs, restMs + attemptMs);
          const output = await node.send(
            { name, route, input, idempotencyKey, traceparent, tracestate, onWaiting },
            timeoutMs,
            signal,
            startMs + elapsedMs,
          );
          if (!isLocal(name, input)) this.watch.set("connected");
          return output as Output<Name>;
        } catch (cause) {
          const error =
            cause instanceof MufakatError ? cause : new MufakatError("bad_request", messageOf(cause), { cause });
          if (node !== undefined && error.retryable && error.code !== "limit") nodes.failed(node);
          if (isOfBullmq(name, route)) for (const user of this.jobUsers) user(error, String(input["key_prefix"]));
          const failedAtMs = clock.monotonicMs() - startMs;
          retries ??= new Retries(error, repetitionOf(route, options), budgetMs, retryMs);
          retries.record(error, node, failedAtMs - elapsedMs);
          const pauseMs = retries.pauseMs(failedAtMs, clock.random());
          if (pauseMs === undefined || (options.isFinal?.(error) && retries.failure().outcome === "definite")) break;
          // Ignore an abort here: the next iteration reports it.
          await sleep(clock, pauseMs, signal).catch(() => {});
        }
      }
      throw this.options.namesCalls ? naming(retries.failure(), name, input, options) : retries.failure();
    } finally {
      if (sequence !== undefined) ids.finish(sequence);
    }
  }

  /** Resolves once all requests numbered so far have ended, so that none of them can execute after a later request. */
  floorRaised(): Promise<void> {
    return this.ids.floorRaised();
  }

  /** Writes a message or a cached value with the user's `stringify`. */
  stringify(value: unknown): RawJson {
    return toRawJson(value, this.options.stringify);
  }

  /** Reads a message or a cached value with the user's `parse`. */
  parse({ text }: Pick<RawJson, "text">): unknown {
    try {
      return (this.options.parse ?? JSON.parse)(text);
    } catch (cause) {
      throw new MufakatError("bad_reply", `The value cannot be parsed: ${messageOf(cause)}`, { cause });
    }
  }

  /** Closes the client. Calling it again while it runs can shorten the time limit. */
  async close(timeoutMs: number | undefined = this.options.closeTimeoutMs): Promise<void> {
    const { clock } = this;
    const stopTimers: (() => void)[] = [];
    const timeOut = (): void => {
      this.emit("closeTimedOut");
      stopTimers.push(clock.after(CLOSE_GRACE_MS, () => this.giveUp?.()));
    };
    if (timeoutMs !== undefined) {
      stopTimers.push(clock.after(inRange("timeoutMs", timeoutMs, 0, limits.maxVisibilityMs), timeOut));
    }
    if (!this.isClosing) {
      this.isClosing = true;
      this.closing = this.closeInStages();
    }
    await this.closing;
    for (const stop of stopTimers) stop();
  }

  /** Makes {@link close} wait for the work. */
  closeAfter<Result>(work: Promise<Result>): Promise<Result> {
    const { publishers } = this.closers;
    const finish = (): Promise<Result> => work;
    publishers.add(finish);
    return work.finally(() => publishers.delete(finish));
  }

  private async closeInStages(): Promise<void> {
    const gaveUp = new Promise<void>((resolve) => (this.giveUp = resolve));
    this.watch.set("closed");
    this.emit("closing");
    for (const stage of Object.values(this.closers)) {
      await Promise.race([Promise.allSettled([...stage].map((close) => close())), gaveUp]);
    }
    this.isClosed = true;
    this.nodes.close();
  }

  private emit(event: CallerEvent): void {
    for (const listener of this.listeners[event]) listener();
  }

  /** A linearizable read also proves that the cluster has a leader. */
  private probe(): Promise<unknown> {
    const options = { timeoutMs: PROBE_MS, attemptMs: PROBE_MS / 3, retryMs: 0 };
    return this.run("cluster.status", {}, options).catch((error: MufakatError) => this.watch.set("unreachable", error));
  }

  private connect(key: unknown, timeoutMs: number, signal: AbortSignal | undefined): Promise<RemoteNode> {
    let cleanUp = (): void => {};
    return new Promise<RemoteNode>((resolve, reject) => {
      const stopTimer = this.networkClock.after(timeoutMs, () => reject(this.nodes.failure()));
      const stopListening = onAbort(signal, () => signal && reject(abortError(signal)));
      cleanUp = () => {
        stopTimer();
        stopListening();
      };
      this.nodes.connect(key).then(resolve, (error: MufakatError) => {
        this.watch.set("unreachable", error);
        reject(error);
      });
    }).finally(() => cleanUp());
  }
}

/**
 * Puts a node's message into the client's terms, and adds the operation and its subject. It copies the error first, because all attempts on a broken link
 * share one error object.
 */
function naming(
  error: MufakatError,
  name: OperationName,
  input: Fields,
  { queue, isVerbatim }: InnerOptions,
): MufakatError {
  const locks = Array.isArray(input["locks"]) ? input["locks"].map((lock?: Fields) => lock?.["name"]).join() : queue;
  // Do not show a rate limit's key, which may be a person's address or API key.
  const fields = name.startsWith("rateLimits.") ? ["name"] : SUBJECTS;
  const subject = fields.map((field) => input[field]).find((value) => value !== undefined) ?? locks;
  const shown = typeof subject === "string" ? ` ${JSON.stringify(subject.slice(0, limits.maxShownName))}` : "";
  const message =
    isVerbatim || error.status === undefined ? error.message : inClientTerms(error.message, error.details);
  return new MufakatError(error.code, `${message} (${name}${shown})`, error);
}

function isJsonJobRoute({ path }: Route): boolean {
  return path.startsWith("/job-queue/");
}

function isOfBullmq(name: OperationName, route: Route): boolean {
  return name.startsWith("jobs.") && !isJsonJobRoute(route);
}

/** The name that determines a call's shard. For a job queue that is its prefix, which defaults to BullMQ's. */
function shardKeyOf(route: Route, { store, topic, queue, key_prefix: prefix }: Fields): unknown {
  if ((store ?? topic) !== undefined) return store ?? topic;
  if (typeof queue !== "string" || !isJsonJobRoute(route)) return queue ?? prefix;
  return queue.includes(":") ? queue.slice(0, queue.lastIndexOf(":")) : "bull";
}

/** Whether a node answers this call by itself, even if it is cut off from the other nodes. */
function isLocal(name: OperationName, input: Fields): boolean {
  return input["consistency"] === "local" || name.startsWith("node.");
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

/** How long the input lets the node wait, in ms. An invalid wait counts as 0 here, and the node refuses it. */
function waitOf({ wait }: Route, input: Fields): number {
  const waitMs = wait === undefined ? 0 : Number(input[wait[0]] ?? wait[1]) * 1000;
  return waitMs > 0 && waitMs <= limits.maxWaitMs ? waitMs : 0;
}

function repetitionOf(route: Route, { idempotencyKey, repeatable }: CallOptions): Repetition {
  if (route.isRead === true) return "read";
  if (route.takesId === true || (idempotencyKey !== undefined && route.takesKey === true)) return "deduplicated";
  return repeatable === true ? "harmless" : "unsafe";
}
