import { type Direction, TcpProxy } from "./tcp-proxy.ts";

export interface ReplicaAddress {
  readonly id: string;
  readonly peerPort: number;
}

export type NetworkFactory = (nodes: readonly ReplicaAddress[]) => ClusterNetwork;

/** The addresses of a cluster's nodes and the network faults between them. */
export interface ClusterNetwork {
  /** The flags that every node needs on this network. */
  readonly flags: readonly string[];
  /** The address on which a node listens, and at which clients reach it. */
  host(id: string): string;
  /** The HOST:PORT that peers dial to reach the node. */
  peerAddress(id: string, peerPort: number): string;
  /** Wraps a command line so that it runs in the node's network. */
  programAt(id: string, program: readonly string[]): readonly string[];
  /** Silently blocks traffic from `from` to `to`. Connections are not reset. */
  block(from: string, to: string): void;
  unblock(from: string, to: string): void;
  heal(): void;
  close(): void;
}

/** All nodes listen on 127.0.0.1. This network cannot be partitioned. */
export class LoopbackNetwork implements ClusterNetwork {
  readonly flags: readonly string[] = [];

  host(_id: string): string {
    return "127.0.0.1";
  }

  peerAddress(_id: string, peerPort: number): string {
    return `127.0.0.1:${peerPort}`;
  }

  programAt(_id: string, program: readonly string[]): readonly string[] {
    return program;
  }

  block(_from: string, _to: string): void {
    throw new Error("this cluster was started without a network that can be cut");
  }

  unblock(_from: string, _to: string): void {}

  heal(): void {}

  close(): void {}
}

/** Loopback with a proxy in front of every node. The proxy identifies the dialer by its greeting. */
export class ProxyNetwork extends LoopbackNetwork {
  private readonly proxies = new Map<string, TcpProxy>();

  constructor(nodes: readonly ReplicaAddress[]) {
    super();
    const ids = nodes.map(({ id }) => id);
    const dialer = (bytes: Uint8Array): string => dialerIn(bytes, ids);
    for (const { id, peerPort } of nodes) this.proxies.set(id, new TcpProxy("127.0.0.1", peerPort, dialer));
  }

  override peerAddress(id: string, peerPort: number): string {
    return `127.0.0.1:${this.proxies.get(id)?.port ?? peerPort}`;
  }

  override block(from: string, to: string): void {
    for (const [proxy, direction, dialer] of this.ways(from, to)) proxy.blockDirection(direction, dialer);
  }

  override unblock(from: string, to: string): void {
    for (const [proxy, direction, dialer] of this.ways(from, to)) proxy.unblockDirection(direction, dialer);
  }

  override heal(): void {
    for (const proxy of this.proxies.values()) proxy.heal();
  }

  override close(): void {
    for (const proxy of this.proxies.values()) proxy.close();
  }

  /** Either node may have dialed, so traffic in one direction can pass through either proxy. */
  private ways(from: string, to: string): [proxy: TcpProxy, direction: Direction, dialer: string][] {
    const out = this.proxies.get(to);
    const back = this.proxies.get(from);
    if (out === undefined || back === undefined) throw new Error(`no route from ${from} to ${to}`);
    return [
      [out, "toTarget", from],
      [back, "fromTarget", to],
    ];
  }
}

/** A greeting names the dialer first and the target second. */
function dialerIn(bytes: Uint8Array, ids: readonly string[]): string {
  const text = Buffer.from(bytes).toString("latin1");
  const places = ids.map((id) => ({ id, at: text.indexOf(id) })).filter(({ at }) => at >= 0);
  return places.toSorted((a, b) => a.at - b.at)[0]?.id ?? "";
}
