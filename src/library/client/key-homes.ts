import { CACHE_VIRTUAL_NODES, HashRing } from "../../core/ring/hash-ring.ts";
import { type Clock, settles } from "./clock.ts";
import { connectionError } from "./errors.ts";
import { routes } from "./operations.ts";
import type { RemoteNode } from "./remote-node.ts";
import { isServerRuntime } from "./runtime.ts";
import type { ClusterView } from "./transport.ts";

/** How long a request waits for the link to its key's home, the node that tracks the copies of the cache key. */
const OPEN_MS = 250;

/** The links of a client. */
interface Links {
  /** Returns the node if it has a usable link. Otherwise it starts to open a link, for later requests. */
  linkTo(id: string): RemoteNode | undefined;
  /** The node that {@link linkTo} would open a link to. Undefined if a link is already open. */
  unopened(id: string): RemoteNode | undefined;
  firstUsable(): RemoteNode | undefined;
}

/**
 * Returns undefined in browsers and edge runtimes, which do not send a key's requests to its home node. Their clients
 * are too short-lived to benefit from more links: on Workers, each request has its own client.
 */
export function keyHomes(links: Links, clock: Clock): KeyHomes | undefined {
  return isServerRuntime ? new KeyHomes(links, clock) : undefined;
}

/**
 * Finds a cache key's *home*, the node that owns it, with the same hash ring as the nodes use. The home can answer
 * misses and first writes without contacting another node. Spreading keys this way also means that a crash loses only
 * one node's values. A wrong choice only adds latency.
 */
export class KeyHomes {
  private ring: HashRing | undefined;
  /** Identifies the cluster that {@link announced} came from. Ring epochs of different clusters are not comparable. */
  private cluster = "";
  /** The newest ring that a node has announced. */
  private announced: ClusterView["cache"];
  /** The replica ids on the ring. */
  private homes: readonly string[] = [];
  /** The node ids by replica id. */
  private ids = new Map<string, string>();
  /**
   * The nodes whose link did not open in time. No request waits for them again, because their advertised address may be
   * unreachable from this client.
   */
  private readonly slow = new WeakSet<RemoteNode>();

  constructor(
    private readonly links: Links,
    private readonly clock: Clock,
  ) {}

  learn(view: ClusterView, nodes: readonly RemoteNode[]): void {
    const { node_id: sender, members, cache } = view;
    const cluster = JSON.stringify([view.cluster_id, view.incarnations]);
    // Forget the announced ring if the cluster has changed or announces none, because no node would ever correct it.
    if (cluster !== this.cluster || cache === undefined) this.announced = undefined;
    this.cluster = cluster;
    if (cache?.homes.length && cache.epoch > (this.announced?.epoch ?? 0)) this.announced = cache;
    const ids = new Map(members.map(({ node_id, replica }) => [String(replica), node_id]));
    const homes = this.announced?.homes.map(String) ?? [...ids.keys()];
    const gone = this.homes.filter((home) => !homes.includes(home)).map((home) => this.nodeIdOf(home));
    if (ids.size > 0) this.ids = ids;
    if (homes.length === 0 || homes.join() === this.homes.join()) return;
    this.homes = homes;
    this.ring = undefined;
    for (const node of nodes) if (node.id !== sender && gone.some((id) => id === node.id)) failPendingReads(node);
  }

  /** @returns undefined if no link works, or the request should first {@link reach} its home */
  choose(key: string): RemoteNode | undefined {
    const ring = this.currentRing();
    if (ring === undefined) return this.links.firstUsable();
    const home = this.links.linkTo(this.nodeIdOf(ring.owner(key)));
    if (home !== undefined || this.homeToWaitFor(key) !== undefined) return home;
    // The nodes also move the keys of a failed node to the next node on the hash ring.
    for (const replica of ring.walk(key)) {
      const next = this.links.linkTo(this.nodeIdOf(replica));
      if (next !== undefined) return next;
    }
    return this.links.firstUsable();
  }

  /** Opens the link to the key's home node. Otherwise one node would get all writes of a client's first burst. */
  async reach(key: string): Promise<RemoteNode | undefined> {
    // Try more than once, because an address that the user gave may turn out to belong to another node.
    for (let tries = this.ids.size; tries > 0; tries--) {
      const node = this.homeToWaitFor(key);
      if (node === undefined) break;
      if (!(await settles(this.clock, node.open(), OPEN_MS))) this.slow.add(node);
    }
    return this.choose(key);
  }

  private homeToWaitFor(key: string): RemoteNode | undefined {
    const ring = this.currentRing();
    const node = ring && this.links.unopened(this.nodeIdOf(ring.owner(key)));
    return node === undefined || node.failure !== undefined || this.slow.has(node) ? undefined : node;
  }

  /** Built on first use, because many clients never use the cache. */
  private currentRing(): HashRing | undefined {
    if (this.ring !== undefined || this.homes.length === 0) return this.ring;
    return (this.ring = ringOf(this.homes));
  }

  private nodeIdOf(replica: string): string {
    return this.ids.get(replica) ?? "";
  }
}

let latest: { readonly homes: string; readonly ring: HashRing } | undefined;

/** Clients share the latest ring, because a function that connects for each call would otherwise build it each time. */
function ringOf(homes: readonly string[]): HashRing {
  if (latest?.homes !== homes.join()) {
    const members = homes.map((id) => ({ id, weight: 1 }));
    latest = { homes: homes.join(), ring: new HashRing(members, CACHE_VIRTUAL_NODES) };
  }
  return latest.ring;
}

/**
 * Fails the pending cache reads of a node that has left the ring, so that they are retried elsewhere. The node is
 * probably paused or cut off. Its pending writes are left alone, because they may still succeed.
 */
function failPendingReads({ pending, url }: RemoteNode): void {
  for (const attempt of pending.items) {
    const route = attempt?.route;
    const isRead = route?.isRead === true ? route.path.startsWith("/cache") : route === routes["cache.beginFill"];
    if (isRead) attempt?.fail(connectionError(url, "it has left the cache", "unknown"));
  }
}
