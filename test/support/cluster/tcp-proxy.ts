import type { Socket, TCPSocketListener } from "bun";

export type Direction = "toTarget" | "fromTarget";

/** One direction of a connection. It buffers the bytes that the sink does not accept and pauses the source. */
class Flow {
  private held: Uint8Array | undefined;
  private sourceClosed = false;
  source: Socket<Pair> | undefined;
  sink: Socket<Pair> | undefined;

  constructor(private readonly isBlocked: () => boolean) {}

  onData(chunk: Uint8Array): void {
    // A reset socket delivers its last bytes even while paused.
    const bytes = this.held === undefined ? chunk : Buffer.concat([this.held, chunk]);
    this.held = Uint8Array.from(bytes);
    this.pump();
  }

  onClose(): void {
    this.sourceClosed = true;
    this.pump();
  }

  /** Forwards as many bytes as possible, then pauses or resumes the source. */
  pump(): void {
    if (this.isBlocked() || this.sink === undefined) {
      this.source?.pause();
      return;
    }
    if (this.held !== undefined) {
      const written = this.sink.write(this.held);
      if (written < 0) {
        this.source?.terminate();
        return;
      }
      this.held = written === this.held.length ? undefined : this.held.subarray(written);
    }
    if (this.held !== undefined) this.source?.pause();
    else if (this.sourceClosed) this.sink.end();
    else this.source?.resume();
  }
}

/** A client's connection and the matching connection to the target. */
class Pair {
  readonly toTarget: Flow;
  readonly fromTarget: Flow;
  /** The dialer's name, once it is known. */
  dialer: string | undefined;
  /** Whether the proxy has dialed the target. */
  dialed = false;
  clientClosed = false;
  targetClosed = false;

  constructor(isBlocked: (direction: Direction, dialer: string | undefined) => boolean) {
    this.toTarget = new Flow(() => isBlocked("toTarget", this.dialer));
    this.fromTarget = new Flow(() => isBlocked("fromTarget", this.dialer));
  }

  attachClient(client: Socket<Pair>): void {
    this.toTarget.source = client;
    this.fromTarget.sink = client;
  }

  attachTarget(target: Socket<Pair>): void {
    this.fromTarget.source = target;
    this.toTarget.sink = target;
  }

  pump(): void {
    this.toTarget.pump();
    this.fromTarget.pump();
  }

  reset(): void {
    this.toTarget.source?.terminate();
    this.fromTarget.source?.terminate();
  }
}

/**
 * A proxy that injects network faults: stalls in one or both directions, and connection resets. Blocked bytes stay
 * unread in the kernel, so memory stays bounded and the sender sees backpressure.
 */
export class TcpProxy {
  private readonly server: TCPSocketListener<Pair>;
  private readonly pairs = new Set<Pair>();
  private readonly blocked = new Set<Direction>();
  /** The blocked directions of each dialer. */
  private readonly blockedOf = new Map<string, Set<Direction>>();
  /** The number of connections accepted so far. */
  accepted = 0;

  /** @param dialerOf identifies the dialer by its first bytes; nothing is forwarded until they arrive */
  constructor(
    private readonly targetHost: string,
    private readonly targetPort: number,
    private readonly dialerOf?: (bytes: Uint8Array) => string,
  ) {
    this.server = Bun.listen<Pair>({
      hostname: "127.0.0.1",
      port: 0,
      socket: {
        open: (client) => this.onClient(client),
        data: (client, chunk) => {
          this.identify(client.data, chunk);
          client.data.toTarget.onData(chunk);
        },
        drain: (client) => client.data.fromTarget.pump(),
        close: (client) => {
          client.data.clientClosed = true;
          client.data.toTarget.onClose();
          if (client.data.targetClosed) this.pairs.delete(client.data);
        },
        error: () => {},
      },
    });
  }

  get port(): number {
    return this.server.port;
  }

  /** Connections stall silently: nothing is forwarded, nothing is closed. New ones are accepted and stalled. */
  block(): void {
    this.blockDirection("toTarget");
    this.blockDirection("fromTarget");
  }

  /** @param dialer blocks only this dialer's connections; defaults to all */
  blockDirection(direction: Direction, dialer?: string): void {
    this.directions(dialer).add(direction);
    for (const pair of this.pairs) pair.pump();
  }

  /** Unblocks all traffic. Buffered bytes are forwarded first. */
  heal(): void {
    this.blocked.clear();
    this.blockedOf.clear();
    this.resume();
  }

  unblockDirection(direction: Direction, dialer?: string): void {
    if (this.directions(dialer).delete(direction)) this.resume();
  }

  /** Resets all connections. New ones pass. */
  cut(): void {
    for (const pair of this.pairs) pair.reset();
    this.pairs.clear();
  }

  close(): void {
    this.server.stop();
    this.cut();
  }

  private resume(): void {
    for (const pair of this.pairs) {
      // A client that closed before the proxy dialed never reaches the target.
      if (pair.clientClosed && !pair.dialed) this.pairs.delete(pair);
      else this.dial(pair);
      if (pair.dialed) pair.pump();
    }
  }

  private directions(dialer: string | undefined): Set<Direction> {
    if (dialer === undefined) return this.blocked;
    const known = this.blockedOf.get(dialer) ?? new Set();
    this.blockedOf.set(dialer, known);
    return known;
  }

  private readonly isBlocked = (direction: Direction, dialer: string | undefined): boolean =>
    this.blocked.has(direction) || (dialer !== undefined && this.blockedOf.get(dialer)?.has(direction) === true);

  private identify(pair: Pair, bytes: Uint8Array): void {
    if (this.dialerOf === undefined || pair.dialer !== undefined) return;
    pair.dialer = this.dialerOf(bytes);
    this.dial(pair);
  }

  private onClient(client: Socket<Pair>): void {
    this.accepted++;
    const pair = new Pair(this.isBlocked);
    client.data = pair;
    client.setNoDelay(true);
    pair.attachClient(client);
    this.pairs.add(pair);
    // Pumping would pause the client, but `dialerOf` needs its first bytes.
    if (this.dialerOf === undefined) pair.toTarget.pump();
    this.dial(pair);
  }

  /** Dials the target, unless the dialer is still unidentified or both directions are blocked. */
  private dial(pair: Pair): void {
    if (pair.dialed || (this.dialerOf !== undefined && pair.dialer === undefined)) return;
    const { dialer } = pair;
    if (this.isBlocked("toTarget", dialer) && this.isBlocked("fromTarget", dialer)) return;
    pair.dialed = true;
    Bun.connect<Pair>({
      hostname: this.targetHost,
      port: this.targetPort,
      data: pair,
      socket: {
        open: (target) => {
          target.setNoDelay(true);
          if (!this.pairs.has(pair)) target.terminate();
          pair.attachTarget(target);
          pair.pump();
        },
        data: (_target, chunk) => pair.fromTarget.onData(chunk),
        drain: () => pair.toTarget.pump(),
        close: () => {
          pair.targetClosed = true;
          pair.fromTarget.onClose();
          if (pair.clientClosed) this.pairs.delete(pair);
        },
        error: () => {},
      },
    }).catch(() => {
      pair.targetClosed = true;
      pair.reset();
    });
  }
}
