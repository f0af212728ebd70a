import { handOverPort } from "../../../io/shared-port.ts";
import { nodeLimits } from "../../../limits.ts";
import type { ClientTls, HttpServer, Listener } from "./http-server.ts";

type Pem = ClientTls["pem"];

/**
 * The time within which the listener with the old certificate accepts its pending connections. Bun 1.4.5 waits a second
 * before it accepts a connection that has sent nothing.
 */
const SETTLE_MS = 3_000;
const POLL_MS = 250;
/** The time that requests get to finish when their listener is stopped because too many old listeners remain. */
const EVICTION_GRACE_MS = 2_000;

/** The listener with the former certificate, while its socket is open. It gets no new connections. */
interface Former {
  readonly listener: Listener;
  readonly sinceMs: number;
  readonly timer: ReturnType<typeof setInterval>;
  readonly afterClose: () => void;
}

/**
 * A port whose certificate can change. In Bun 1.5, `server.reload()` ignores TLS options. So a new listener takes the
 * new connections, and the former listener serves its open connections until they end.
 *
 * To see whether a later Bun still needs this, call `reload({ fetch, tls })` with a second certificate on a server from
 * `Bun.serve`. If a new connection gets that certificate and the open ones survive, this class and `handOverPort` can
 * go.
 */
export class RenewablePort implements HttpServer {
  private former: Former | undefined;
  /** The closed listeners that still have connections, oldest first. */
  private readonly retired = new Set<Listener>();
  private readonly evicted = new Set<Promise<void>>();
  private stopped: Promise<void> | undefined;

  /** @param idleMs the time after which the node closes an idle connection */
  constructor(
    private current: Listener,
    private pem: Pem | undefined,
    private readonly idleMs: number,
    private readonly onInternalError: (error: unknown) => void,
  ) {}

  get address(): HttpServer["address"] {
    return this.current.address;
  }

  answerWith(fetch: Parameters<HttpServer["answerWith"]>[0]): void {
    for (const listener of this.all()) listener.answerWith(fetch);
  }

  present(pem: Pem): boolean {
    if (this.pem === undefined || this.pem.cert === pem.cert) return true;
    if (this.stopped !== undefined) return false;
    if (this.former !== undefined && performance.now() - this.former.sinceMs < SETTLE_MS) return false;
    this.closeFormer();
    const listener = this.current;
    let next = listener;
    const afterClose = handOverPort(this.address.port, () => {
      next = listener.successor(pem);
      return () => void next.close();
    });
    listener.dismissClients();
    const sinceMs = performance.now();
    // Closing the old listener ends its idle connections, and a request could be in transit on one of them. So the
    // listener stays open until those connections have timed out.
    const quietMs = Math.max(SETTLE_MS, this.idleMs);
    const timer = setInterval(() => {
      if (performance.now() - sinceMs >= quietMs && listener.isIdleFor(quietMs)) this.closeFormer();
    }, POLL_MS);
    this.former = { listener, sinceMs, timer, afterClose };
    this.current = next;
    this.pem = pem;
    return true;
  }

  stop(graceMs: number): Promise<void> {
    clearInterval(this.former?.timer);
    this.stopped ??= Promise.all([...this.all().map((each) => each.stop(graceMs)), ...this.evicted]).then(() => {});
    return this.stopped;
  }

  private all(): Listener[] {
    return [this.current, ...(this.former === undefined ? [] : [this.former.listener]), ...this.retired];
  }

  private closeFormer(): void {
    if (this.former === undefined) return;
    const { listener, timer, afterClose } = this.former;
    this.former = undefined;
    clearInterval(timer);
    this.retired.add(listener);
    void listener.close().then(() => this.retired.delete(listener));
    try {
      afterClose();
    } catch (error) {
      // Only log the error. `afterClose` updates the kernel's filter that steers new connections, and the remaining
      // listener gets them even without that filter.
      this.onInternalError(error);
    }
    const [oldest] = this.retired;
    if (oldest === undefined || this.retired.size <= nodeLimits.maxRetiredListeners) return;
    this.retired.delete(oldest);
    const ended: Promise<void> = oldest.stop(EVICTION_GRACE_MS).then(() => void this.evicted.delete(ended));
    this.evicted.add(ended);
  }
}
