import { connectionError } from "../../../src/library/client/errors.ts";
import { type Cluster, connect, type ConnectOptions, type Transport } from "../../../src/library/client/index.ts";
import { socketTransport } from "../../../src/library/client/socket-transport.ts";
import type { Attempt } from "../../../src/library/client/transport.ts";
import { MemoryClock } from "../../../src/testing/memory-clock.ts";
import { memoryEndpoints } from "../../../src/testing/memory-endpoints.ts";
import { startMemoryNode } from "../../../src/testing/memory-node.ts";
import { socketsTo } from "../../../src/testing/memory-socket.ts";
import { RunningHandlers } from "../../../src/testing/running-handlers.ts";

/** A `held` request, or the reply of a `heldReply`, travels on when the test calls `release`. */
export type Fate = "served" | "lostRequest" | "lostReply" | "held" | "heldReply" | Error;

const URL = "http://memory.invalid:8001";

/** An in-memory node with all subsystems, whose first client has the faults that a test chooses. */
export class LossyMemory implements AsyncDisposable {
  readonly clock = new MemoryClock();
  readonly sent: Attempt[] = [];
  readonly cluster: Cluster;
  /** A client without faults. */
  readonly other: Cluster;
  fate: (attempt: Attempt) => Fate = () => "served";
  private readonly held: (() => void)[] = [];
  private readonly node = startMemoryNode(this.clock, memoryEndpoints(undefined, this.clock, new RunningHandlers()));

  constructor(options?: ConnectOptions) {
    const { clock } = this;
    const direct = socketTransport({ clock, WebSocket: socketsTo(this.node, clock), token: undefined });
    const lossy: Transport = async (url, events) => {
      const link = await direct(url, events);
      const send = (attempt: Attempt) => this.send(attempt, (each) => link.send(each));
      return { view: link.view, isInMemory: true, send, close: (willRetry) => link.close(willRetry) };
    };
    this.cluster = connect(URL, { clock, discover: false, transport: lossy, ...options });
    this.other = connect(URL, { clock, discover: false, transport: direct });
  }

  /** Gives the next request of an operation this fate. */
  once(operation: string, fate: Fate): void {
    const earlier = this.fate;
    let isDue = true;
    this.fate = (attempt) => (isDue && attempt.name === operation ? ((isDue = false), fate) : earlier(attempt));
  }

  count(operation: string): number {
    return this.sent.filter(({ name }) => name === operation).length;
  }

  release(): void {
    for (const run of this.held.splice(0)) run();
  }

  /** Lets time pass in small steps, so that every timer fires. */
  async pass(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 100) {
      await this.clock.settled();
      this.clock.skip(Math.min(100, leftMs));
    }
    await this.clock.settled();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.cluster.close({ timeoutMs: 0 }), this.other.close({ timeoutMs: 0 })]);
    await this.node.stop();
    this.clock.stop();
  }

  private send(attempt: Attempt, forward: (attempt: Attempt) => () => void): () => void {
    this.sent.push(attempt);
    const fate = this.fate(attempt);
    const fail = (): void => attempt.reject(connectionError(URL, "the link broke", "unknown"));
    if (fate === "served") return forward(attempt);
    if (fate === "lostReply") forward({ ...attempt, resolve: fail });
    else if (fate === "lostRequest") this.clock.defer(fail);
    else if (fate === "held") this.held.push(() => forward(attempt));
    else if (fate === "heldReply")
      forward({ ...attempt, resolve: (reply) => this.held.push(() => attempt.resolve(reply)) });
    else this.clock.defer(() => attempt.reject(fate as never));
    return () => {};
  }
}
