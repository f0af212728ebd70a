import { closeCodes, greet, stoppingError } from "../../src/api/connection.ts";
import { ApiError } from "../../src/api/errors.ts";
import { shownName } from "../../src/api/names.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { utf8Length } from "../../src/core/kernel/utf8.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import type { FairPool } from "../../src/node/server/plumbing/access/addresses.ts";
import { checkTokenConnections } from "../../src/node/admission.ts";
import type { TokenQuota } from "../../src/node/server/plumbing/handlers/token-quota.ts";
import type { Watch } from "../../src/node/server/plumbing/access/watches.ts";
import { sleep } from "../../src/node/server/plumbing/base/promises.ts";
import type { ClientSocket, SocketHandler, WireFrame } from "../../src/node/server/plumbing/http/request-controls.ts";
import type { Requester } from "../../src/node/server/plumbing/handlers/handler.ts";
import type { Dispatcher } from "../../src/node/server/plumbing/dispatch/dispatcher.ts";
import type { ClientLimit } from "../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { Call, type CallEndpoint, type CallDependencies, errorReply } from "./call.ts";
import { CallTable } from "./call-table.ts";
import { OldFrameDetector } from "./old-frame-detector.ts";
import { earlyText, mayCancel, ProtocolError, readHello, RequestFrame, textLength } from "./frames.ts";
import { Outbox } from "./outbox.ts";
import { type FrameTarget, Throttle } from "./throttle.ts";

/** What the connections of a node share. */
export interface ConnectionDependencies {
  readonly dispatcher: Dispatcher;
  readonly endpoints: ReadonlyMap<string, CallEndpoint>;
  /**
   * The endpoint for all unknown operation names. Such a name is arbitrary client input, so it must stay out of
   * metrics, spans and logs.
   */
  readonly unknown: CallEndpoint;
  /** The connections whose required token has not been accepted yet. */
  readonly greeting: FairPool<Connection>;
  /** Schedules `flush` to run once all replies of this turn of the event loop have been queued. */
  readonly beforeFlush: (flush: () => void) => void;
  /** Sends the welcome frame to the connection, and subscribes it to announcements of new leaders and members. */
  join(outbox: Outbox): void;
  leave(outbox: Outbox): void;
}

/** The close codes of a client that has left on purpose: normal, going away, and no code. */
const CLEAN: ReadonlySet<number> = new Set([1000, 1001, 1005]);
/**
 * How long a stopping node lets requests finish. It assumes that any request still unanswered by then is waiting on
 * purpose, as for a lock.
 */
const FINISH_MS = 500;
const POLL_MS = 5;
/** The estimated memory of a call's objects and promises, which is counted in addition to its text. */
const CALL_BYTES = 512;

/**
 * One client's WebSocket (docs/reference/connection.md). It is *greeting* until the client's first frame, the *hello*,
 * and *verifying* while the node looks up a token that is new to it. It is then *open*, possibly *stopping* with its
 * node, and finally *closed*.
 *
 * A frame holds a list of requests. Each becomes a {@link Call}, which the dispatcher serves as it would an HTTP
 * request, and whose reply goes through the {@link Outbox}. The engine's next turn comes after all frames that have
 * arrived, so their requests share one write to the log.
 *
 * A frame *starts* when its requests go to the dispatcher. Two things can delay that. While the client does not read
 * its replies, its frames are *held back* here. While the node has no memory for them, they wait in the
 * {@link Throttle}. The {@link OldFrameDetector} keeps writes from running after their client may have given up on
 * them.
 */
export class Connection implements SocketHandler, CallDependencies, FrameTarget {
  readonly dispatcher: Dispatcher;
  token: string | undefined;
  requester: Requester | undefined;
  readonly oldFrames: OldFrameDetector | undefined;
  private state: "greeting" | "verifying" | "open" | "stopping" | "closed" = "greeting";
  /** The calls whose final reply has not been written. */
  private readonly calls = new CallTable();
  private readonly outbox: Outbox;
  private readonly throttle: Throttle | undefined;
  /** The quota of the connection's token. It is undefined until this connection counts towards that quota. */
  private quota: TokenQuota | undefined;
  private watch: Watch | undefined;
  private heldBack: WireFrame[] = [];
  private heldBackLength = 0;
  /** The ids of the requests whose `cancel` is in a frame that has arrived, but has not been dispatched yet. */
  private readonly withdrawn = new Set<number>();
  /**
   * One timer for three deadlines: for the client's first frame, for a client that has stopped reading, or for the lock
   * and semaphore waiters of a broken connection.
   */
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly socket: ClientSocket,
    private readonly deps: ConnectionDependencies,
    readonly hasTls: boolean,
  ) {
    this.dispatcher = deps.dispatcher;
    const { stalls } = this.dispatcher;
    this.oldFrames = stalls && new OldFrameDetector(stalls, socket, (isProbing) => this.throttle?.readAhead(isProbing));
    this.throttle = this.dispatcher.intake && new Throttle(this.dispatcher.intake, socket, this);
    const slowReader = (): void => this.reject(closeCodes.limit, "the client does not read its replies", "maxStallMs");
    this.outbox = new Outbox(
      socket,
      {
        written: (call) => this.calls.delete(call),
        paused: () => this.setTimer(nodeLimits.maxStallMs, slowReader),
        dropped: slowReader,
      },
      deps.beforeFlush,
    );
    this.setTimer(nodeLimits.helloTimeoutMs, () =>
      this.reject(
        closeCodes.noHello,
        this.state === "greeting" ? "the client must speak first" : "the token was not verified in time",
        "helloTimeoutMs",
      ),
    );
  }

  get hasCalls(): boolean {
    return this.calls.size > 0;
  }

  received(frame: WireFrame): void {
    if (this.state !== "greeting") this.oldFrames?.frameReceived();
    this.take(frame);
    if (this.oldFrames?.hasBacklog === true) this.cancelEarly(frame);
  }

  /**
   * Applies the cancels in a frame at once, even if the frame has to wait. Otherwise the write that the client has
   * cancelled could begin in the meantime (rule Q5).
   */
  private cancelEarly(frame: WireFrame): void {
    if (this.state === "closed" || !mayCancel(frame)) return;
    try {
      for (const [id, name] of new RequestFrame(frame, this.deps.endpoints).requests) {
        if (name !== "cancel") continue;
        this.calls.get(id)?.cancel();
        this.withdrawn.add(id);
      }
    } catch (error) {
      this.rejectFor(error);
    }
    if (this.withdrawn.size > nodeLimits.maxConnectionRequests) this.throttle?.flush();
  }

  wasUnread(ms: number): void {
    this.oldFrames?.wasUnread(ms);
  }

  ponged(payload: string): void {
    this.oldFrames?.pong(payload);
  }

  /** Dispatches a frame's requests, or queues the frame for later. A queued frame passes through this method again. */
  private take(frame: WireFrame): void {
    if (this.state === "closed") return;
    try {
      if (this.state === "greeting") this.readHello(earlyText(frame));
      else if (this.state === "verifying") this.holdUnverified(earlyText(frame));
      else if (this.outbox.isPaused || this.heldBack.length > 0) this.holdBack(frame);
      else if (this.throttle === undefined) this.start(frame, true);
      else this.throttle.offer(frame);
    } catch (error) {
      this.rejectFor(error);
    }
  }

  stores(frame: WireFrame): boolean {
    return new RequestFrame(frame, this.deps.endpoints).requests.some(([, name, input]) =>
      storesData(this.deps.endpoints.get(name), input),
    );
  }

  start(frame: WireFrame, hasRoom: boolean): void {
    if (this.state === "closed") return;
    if (typeof frame !== "string") this.outbox.isBinary = true;
    try {
      this.outbox.gather(() => this.startAll(new RequestFrame(frame, this.deps.endpoints), frame.length, hasRoom));
    } catch (error) {
      this.rejectFor(error);
    }
  }

  drained(): void {
    if (this.state === "closed" || !this.outbox.isPaused) return;
    clearTimeout(this.timer);
    this.outbox.resume();
    if (this.outbox.isPaused) return;
    if (this.throttle?.isPaused !== true) this.socket.resume?.();
    for (const frame of this.takeHeldBack()) this.take(frame);
  }

  /**
   * Cleans up after the socket has closed. Most calls are cancelled at once, including subscriptions to queues. After
   * an unclean close or during a stop, lock waiters keep their places for `waiterGraceMs`, so that the client can
   * retry.
   */
  closed(code: number, limit?: ClientLimit): void {
    if (this.state === "closed") return;
    if (limit !== undefined) this.dispatcher.statistics.countHit(limit);
    const wasOpen = this.state === "open" || this.state === "stopping";
    const mayRetry = !CLEAN.has(code) || this.state === "stopping";
    this.state = "closed";
    clearTimeout(this.timer);
    this.takeHeldBack();
    this.throttle?.close();
    this.deps.greeting.delete(this);
    if (this.quota !== undefined) this.quota.connections--;
    if (wasOpen) this.dispatcher.statistics.insecureConnections.add(this.token !== undefined, this.hasTls, -1);
    if (this.watch !== undefined) this.dispatcher.access?.watches.delete(this.watch);
    this.oldFrames?.close();
    this.outbox.close();
    this.deps.leave(this.outbox);
    this.abandon((call) => !mayRetry || call.endpoint.operation.keepsPlace !== true);
    if (this.calls.size > 0) this.setTimer(limits.waiterGraceMs, () => this.abandon(() => true));
  }

  async stop(graceMs: number): Promise<void> {
    if (this.state === "open") this.state = "stopping";
    this.throttle?.flush();
    await this.whileCallsRemain(Math.min(FINISH_MS, graceMs / 2));
    // Tell the client which requests have started. Any other request may still have been in transit, and the client can
    // safely send it to another node.
    const started = this.calls.all().map(({ id }) => id);
    if (this.state === "stopping") this.outbox.announce(JSON.stringify({ type: "stopping", started }));
    this.closed(closeCodes.stopping);
    this.socket.close(closeCodes.stopping, "the node is stopping");
    // Keep the lock and semaphore waiters for a moment, so that the client can retry through another node without
    // losing their places.
    await this.whileCallsRemain(Math.min(FINISH_MS, graceMs / 2));
    clearTimeout(this.timer);
    this.abandon(() => true);
  }

  private readHello(frame: string): void {
    const { token } = readHello(frame);
    this.state = "verifying";
    this.heldBackLength = utf8Length(frame);
    void this.authenticate(token ?? undefined);
  }

  /** Opens the connection. Only a token that is new to this node makes that asynchronous. */
  private async authenticate(token: string | undefined): Promise<void> {
    const { access } = this.dispatcher;
    try {
      const address = access && this.socket.remoteAddress;
      const found = access?.authenticate(greet, token, () => address);
      this.requester = found instanceof Promise ? await found : found;
    } catch (thrown) {
      return this.refuse(thrown);
    }
    if (this.state !== "verifying") return;
    const rights = this.requester?.rights;
    const refusal = checkTokenConnections(rights?.quota.connections ?? 0);
    if (refusal !== undefined) return this.refuse(new ApiError("limit", refusal));
    // These frames arrived before the token was accepted, so they were never charged to its quota.
    const early = this.takeHeldBack();
    this.quota = rights?.quota;
    if (this.quota !== undefined) this.quota.connections++;
    this.deps.greeting.delete(this);
    this.watch = rights && { operation: greet, rights, end: (refusal) => void this.expel(refusal) };
    if (this.watch !== undefined) access?.watches.add(this.watch);
    clearTimeout(this.timer);
    this.state = "open";
    this.token = token;
    this.dispatcher.statistics.insecureConnections.add(token !== undefined, this.hasTls);
    this.deps.join(this.outbox);
    for (const frame of early) this.take(frame);
  }

  /**
   * Closes a connection whose token is no longer valid. The access gate already refuses its new requests and ends its
   * waits. The remaining calls first get time to reply, because one of them may be the revocation itself.
   */
  private async expel(refusal: ApiError): Promise<void> {
    await this.whileCallsRemain(nodeLimits.revocationWaitMs + FINISH_MS);
    this.refuse(refusal);
  }

  /** Sends an error and closes the connection. The error gets its own frame, because it does not fit a close frame. */
  refuse(cause: unknown): void {
    if (this.state === "closed" && cause instanceof ApiError) return;
    const error = this.dispatcher.report(cause, { label: greet.name });
    this.outbox.announce(JSON.stringify({ type: "refused", status: error.status, error: errorReply(error) }));
    if (error.code === "unauthorized") this.reject(closeCodes.unauthorized, "the token is missing or not valid");
    else if (error.code === "limit") this.reject(closeCodes.limit, "a limit is reached");
    else this.reject(closeCodes.unverified, "the node cannot verify the token");
  }

  private holdUnverified(frame: string): void {
    this.heldBack.push(frame);
    this.dispatcher.intake?.hold(frame.length);
    this.heldBackLength += Math.max(1, utf8Length(frame));
    if (this.heldBackLength <= nodeLimits.maxHelloBytes) return;
    throw new ProtocolError(
      closeCodes.tooLarge,
      `a client may send ${nodeLimits.maxHelloBytes} bytes before the welcome`,
      "maxHelloBytes",
    );
  }

  private takeHeldBack(): WireFrame[] {
    if (this.quota !== undefined) this.quota.heldBackBytes -= this.heldBackLength;
    const frames = this.heldBack;
    for (const frame of frames) this.dispatcher.intake?.free(frame.length);
    this.heldBack = [];
    this.heldBackLength = 0;
    return frames;
  }

  private holdBack(frame: WireFrame): void {
    const { intake } = this.dispatcher;
    this.heldBack.push(frame);
    const length = textLength(frame);
    this.heldBackLength += length;
    intake?.hold(frame.length);
    if (intake?.holdsTooMuch === true) {
      this.socket.pause?.();
      this.wasUnread(Number.POSITIVE_INFINITY);
    }
    if (this.quota !== undefined) this.quota.heldBackBytes += length;
    if ((this.quota?.heldBackBytes ?? 0) > limits.maxTokenHeldBackBytes) {
      throw new ProtocolError(
        closeCodes.limit,
        "the token's clients do not read their replies",
        "maxTokenHeldBackBytes",
      );
    }
    if (this.heldBackLength <= nodeLimits.maxHeldBackBytes && this.heldBack.length <= nodeLimits.maxConnectionRequests)
      return;
    throw new ProtocolError(
      closeCodes.limit,
      "the client keeps sending but does not read its replies",
      "maxHeldBackBytes",
    );
  }

  /** @returns whether all calls have finished at once */
  private startAll(frame: RequestFrame, length: number, hasRoom: boolean): boolean {
    const { calls, deps, throttle, withdrawn } = this;
    const workBytes = CALL_BYTES + Math.ceil(length / frame.requests.length);
    this.oldFrames?.frameStarted();
    const startMs = performance.now();
    let areFinished = true;
    frame.requests.forEach(([id, name, input], at) => {
      if (name === "cancel") {
        withdrawn.delete(id);
        return calls.get(id)?.cancel();
      }
      if (calls.get(id)) throw new ProtocolError(closeCodes.malformed, `request ${id} is already under way`);
      const call = new Call(this, deps.endpoints.get(name) ?? deps.unknown, id, frame, at, startMs, calls.size);
      calls.add(call);
      if (withdrawn.size > 0 && withdrawn.has(id) && call.endpoint.operation.overwrites !== undefined) call.cancel();
      if (throttle !== undefined && storesData(call.endpoint, input)) {
        if (!hasRoom) call.shortage = this.dispatcher.intake?.refusal;
        call.workBytes = workBytes;
        throttle.begin(workBytes);
      }
      void this.dispatcher.dispatch(call);
      areFinished &&= call.status !== 0;
    });
    return areFinished;
  }

  check({ endpoint }: Call, name: string): void {
    if (this.state === "stopping") throw stoppingError();
    if (endpoint === this.deps.unknown) {
      throw new ApiError("not_found", { message: `Unknown operation ${shownName(name)}.` });
    }
  }

  reply(call: Call): void {
    if (this.state !== "closed") this.outbox.add(call.status === 0 ? call.id : call);
  }

  ended({ workBytes }: Call): void {
    this.throttle?.end(workBytes);
  }

  private rejectFor(error: unknown): void {
    if (!(error instanceof ProtocolError)) throw error;
    this.reject(error.closeCode, error.message, error.limit);
  }

  private abandon(isChosen: (call: Call) => boolean): void {
    for (const call of this.calls.all()) {
      if (!isChosen(call)) continue;
      this.calls.delete(call);
      call.abandon();
    }
  }

  private reject(code: number, reason: string, limit?: ClientLimit): void {
    if (this.state === "closed") return;
    this.dispatcher.statistics.rejectedConnections++;
    this.closed(code, limit);
    this.socket.close(code, reason);
  }

  private setTimer(delayMs: number, run: () => void): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(run, delayMs);
  }

  private async whileCallsRemain(maxMs: number): Promise<void> {
    const untilMs = performance.now() + maxMs;
    while (this.calls.size > 0 && performance.now() < untilMs) await sleep(POLL_MS);
  }
}

function storesData(endpoint: CallEndpoint | undefined, input: unknown): boolean {
  const stores = endpoint?.operation.stores;
  return stores === true || stores?.(input) === true;
}
