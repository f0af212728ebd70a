import type { Logger } from "../../../../core/kernel/logger.ts";
import { descriptorsShort, type Refusal } from "../../../admission.ts";
import { nodeLimits } from "../../../limits.ts";

/**
 * A shortage of file descriptors counts as over once nothing has been refused for this long. Each shortage is logged
 * only once.
 */
const QUIET_MS = 30_000;
const RECOUNT_MS = 100;
/**
 * Caps the set of remembered sockets. The descriptor limit is no useful cap, because `ulimit -n` can be a billion, and
 * most sockets in the set have closed long ago.
 */
const MAX_KNOWN_SOCKETS = 16_384;

/**
 * Reserves file descriptors for the node's files, its peers and short requests, such as health checks. The runtime
 * accepts every socket, so the node can only refuse the requests that would keep their socket open. As descriptors run
 * out, it first refuses HTTP requests that wait, and then new WebSockets too.
 */
export class SocketBudget {
  private readonly maxForWaits: number;
  private readonly maxForConnections: number;
  /**
   * The sockets on which a request has waited, the least recently used first. Closed sockets stay in the set, because
   * the runtime does not report them.
   */
  private readonly known = new Set<string>();
  private refusedAtMs = Number.NEGATIVE_INFINITY;
  private open = 0;
  private countedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param limit the most file descriptors that the process may open
   * @param countOpen returns the number of open descriptors, or 0 if the system does not report it. Unlike the `held`
   *   argument of the methods, this count includes idle sockets
   */
  constructor(
    readonly limit: number,
    private readonly countOpen: () => number,
    private readonly nodeId: string,
    private readonly log: Logger,
  ) {
    const spare = Math.min(nodeLimits.spareDescriptors, limit / 4);
    this.maxForWaits = limit - spare;
    this.maxForConnections = limit - spare / 2;
  }

  get isShort(): boolean {
    return performance.now() - this.refusedAtMs < QUIET_MS;
  }

  /**
   * Decides whether an HTTP request may wait. It always may on a socket that has had a waiting request before, because
   * that socket already has its descriptor.
   *
   * @param held the number of waiting requests and WebSockets
   * @param socket the client's address and port
   */
  refusalOfWait(held: number, socket: string): Refusal | undefined {
    const { known } = this;
    if (!known.delete(socket) && this.inUse(held) >= this.maxForWaits) return this.refusal();
    known.add(socket);
    if (known.size > MAX_KNOWN_SOCKETS) known.delete(known.values().next().value as string);
    return undefined;
  }

  refusalOfConnection(held: number): Refusal | undefined {
    return this.inUse(held) >= this.maxForConnections ? this.refusal() : undefined;
  }

  private inUse(held: number): number {
    const nowMs = performance.now();
    if (nowMs - this.countedAtMs >= RECOUNT_MS) {
      this.countedAtMs = nowMs;
      this.open = this.countOpen();
    }
    return Math.max(held, this.open);
  }

  private refusal(): Refusal {
    const { limit, nodeId } = this;
    const cause = `clients hold most of its ${limit} file descriptors`;
    if (!this.isShort) this.log.warn({ limit }, `this node refuses new waits, because ${cause}: raise \`ulimit -n\``);
    this.refusedAtMs = performance.now();
    return descriptorsShort(nodeId, limit);
  }
}
