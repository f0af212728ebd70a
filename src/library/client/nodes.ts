import { shardOf } from "../../core/ring/shard-of.ts";
import { mayGetToken } from "./addresses.ts";
import { type Clock, settles } from "./clock.ts";
import { closedError, connectionError, MufakatError } from "./errors.ts";
import { type KeyHomes, keyHomes } from "./key-homes.ts";
import { memberUrl } from "./member-url.ts";
import { RemoteNode } from "./remote-node.ts";
import type { ClusterView, Transport } from "./transport.ts";
import { warnOnce } from "./warnings.ts";

export interface NodeOptions {
  readonly urls: readonly string[];
  readonly transport: Transport;
  readonly clock: Clock;
  readonly discover?: boolean | undefined;
  /** The transport sends an access token, which limits the addresses that the client may discover. */
  readonly hasToken?: boolean | undefined;
  readonly followLeaders?: boolean | undefined;
  /** Called if a configured address has a permanent fault while another node works, since no call would report it. */
  readonly onSkipped?: (fault: MufakatError) => void;
}

type Incarnations = NonNullable<ClusterView["incarnations"]>;

/** The next address is tried after this long, while the previous one keeps connecting (as in RFC 8305). */
const STAGGER_MS = 250;
const CONTROL_OPERATION = /^(locks|semaphores|sessions|fences)\./;

/**
 * Chooses the node for each attempt: the leader of the operation's group or the home of its cache key if that link is
 * open, and otherwise the first node that works. A request never waits for the leader's link, because an advertised
 * address may be unreachable from here. A node gets no request until it has shown that it belongs to the cluster.
 */
export class Nodes {
  /** In order of preference. The node that failed most recently is at the end. */
  private nodes: RemoteNode[];
  private clusterId: string | undefined;
  private incarnations: Incarnations = {};
  /**
   * The incarnations (random ids of the members' data directories) that a configured address last reported. They
   * identify the cluster until a node with a leader has answered.
   */
  private givenIncarnations: Incarnations = {};
  private groups: ClusterView["groups"] = [];
  private readonly homes: KeyHomes | undefined;
  /**
   * The faults not yet passed to `onSkipped`. They are held until another node answers, because the real cause may be
   * that the cluster was replaced.
   */
  private readonly faults = new Map<RemoteNode, MufakatError>();
  private connecting: Promise<void> | undefined;
  private isClosed = false;
  /** Set by {@link disconnect}. No link is opened until the next request chooses a node. */
  private isDisconnected = false;

  constructor(
    private readonly options: NodeOptions,
    private readonly onReplaced: () => void,
  ) {
    this.nodes = options.urls.map((url) => this.create(url, undefined));
    if (options.followLeaders !== false) this.homes = keyHomes(this, options.clock);
  }

  /** @returns undefined if the request must wait for a link; call {@link connect} then */
  choose(
    operation: string,
    queue: unknown,
    key: unknown,
    wallMs: number = this.options.clock.wallMs(),
  ): RemoteNode | undefined {
    this.isDisconnected = false;
    for (const node of this.nodes) node.dropIfIdle(wallMs);
    if (this.homes && typeof key === "string") return this.homes.choose(key);
    const id = this.options.followLeaders !== false && this.leaderOf(operation, queue);
    return (id && this.linkTo(id)) || this.firstUsable();
  }

  /**
   * Opens a link to another node. If no link is usable, it falls back on the connected node that failed longest ago.
   */
  async connect(key?: unknown): Promise<RemoteNode> {
    await (this.connecting ??= this.openAnother().finally(() => (this.connecting = undefined)));
    const home = typeof key === "string" && (await this.homes?.reach(key));
    const node = home || this.firstUsable() || this.nodes.find(({ isOpen }) => isOpen);
    if (node !== undefined) return node;
    throw this.failure();
  }

  firstUsable(): RemoteNode | undefined {
    return this.nodes.find(isUsable);
  }

  /** Returns the node if it has a usable link. Otherwise it starts to open a link, for later requests. */
  linkTo(id: string): RemoteNode | undefined {
    for (const node of this.nodes) if (node.id === id && isUsable(node)) return node;
    void this.unopened(id)?.open();
    return undefined;
  }

  /** Where to open a link to the node, unless one is open. The addresses that the user gave come first. */
  unopened(id: string): RemoteNode | undefined {
    if (this.isClosed || this.nodes.some((node) => node.id === id && node.isOpen)) return undefined;
    return this.nodes.find((node) => (node.id ?? id) === id && !node.isAvoided);
  }

  /**
   * Checks that the nodes still belong to the same cluster. An open WebSocket already proves that. HTTP links fetch a
   * new view, and without any link one is opened.
   */
  async verify(): Promise<void> {
    for (const node of this.nodes) node.refresh();
    if (!this.nodes.some(({ isOpen }) => isOpen)) await this.connect();
  }

  /** Why no link is open. An error that a node has sent is preferred to a connection error. */
  failure(): MufakatError {
    if (this.isClosed) return closedError();
    const failures = this.nodes.map(({ url, failure }) => failure ?? connectionError(url, "no reply yet", "definite"));
    // All nodes have the same tokens, so waiting for another node would not help.
    const unauthorized = failures.find(({ code }) => code === "unauthorized");
    if (unauthorized !== undefined) return unauthorized;
    const retryable = failures.some((failure) => failure.retryable);
    const told = failures.find(({ code }) => code !== "no_connection");
    const { code = "no_connection", status, details, url } = told ?? failures[0] ?? {};
    const message = told?.message ?? failures.map((failure) => failure.message).join(" ");
    return new MufakatError(code, message, { status, details, url, retryable });
  }

  failed(node: RemoteNode): void {
    node.avoid();
    this.nodes.sort((a, b) => Number(a === node) - Number(b === node));
  }

  /** Closes the links that carry no request, and abandons those that are opening. */
  disconnect(): void {
    this.isDisconnected = true;
    for (const node of this.nodes) {
      if (!node.isOpen) node.drop(connectionError(node.url, "the connection was abandoned", "unknown"));
      else if (!node.hasRequests) node.drop(closedError());
    }
  }

  flush(): void {
    for (const node of this.nodes) node.flush();
  }

  close(): void {
    this.isClosed = true;
    for (const node of this.nodes) node.drop(closedError("unknown"));
  }

  private leaderOf(operation: string, queue: unknown): string | null | undefined {
    const { groups } = this;
    if (typeof queue === "string") return groups[1 + shardOf(queue, groups.length - 1)]?.leader;
    return CONTROL_OPERATION.test(operation) ? groups[0]?.leader : undefined;
  }

  private async openAnother(): Promise<void> {
    const opening = new Set<Promise<unknown>>();
    for (const node of this.nodes.filter(({ isOpen }) => !isOpen)) {
      if (this.isClosed || this.isDisconnected || this.firstUsable()) return;
      const opened: Promise<unknown> = node.open().then(() => opening.delete(opened));
      opening.add(opened);
      await settles(this.options.clock, Promise.race(opening), STAGGER_MS);
    }
    const isWaiting = (): boolean => opening.size > 0 && !this.nodes.some(({ isOpen }) => isOpen);
    while (isWaiting()) {
      const hasSettled = await settles(this.options.clock, Promise.race(opening), STAGGER_MS);
      if (hasSettled || !isWaiting() || this.isClosed || this.isDisconnected) continue;
      // Retry the addresses that have worked before. Such a node may be back long before the connection to an
      // unreachable advertised address times out.
      for (const node of this.nodes) if (node.view && node.failure?.code === "no_connection") void node.open();
    }
  }

  private create(url: string, id: string | undefined): RemoteNode {
    return new RemoteNode(
      url,
      id,
      this.options.transport,
      this.options.clock,
      (node, view) => this.admit(node, view),
      (node, failure) => this.openFailed(node, failure),
    );
  }

  private openFailed(node: RemoteNode, failure: MufakatError): void {
    const isTlsFault = failure.code === "no_connection" && !failure.retryable;
    if (!(isTlsFault || failure.code === "wrong_cluster") || !this.options.urls.includes(node.url)) return;
    this.faults.set(node, failure);
    // An open HTTP link does not show that its cluster still exists.
    if (this.nodes.some((other) => (isTlsFault ? other.isOpen : other.isConnection))) this.reportFaults();
  }

  private reportFaults(): void {
    for (const fault of this.faults.values()) this.options.onSkipped?.(fault);
    this.faults.clear();
  }

  /** Refuses a node of another cluster. Otherwise two processes could hold the same lock, one in each cluster. */
  private admit(node: RemoteNode, view: ClusterView): void {
    const { url } = node;
    const { incarnations = {} } = view;
    const leader = view.groups[0]?.leader;
    const hasSameId = view.cluster_id === (this.clusterId ??= view.cluster_id);
    const isGiven = this.options.urls.includes(url);
    const isTwin = isGiven
      ? hasOtherIncarnation(this.incarnations, incarnations)
      : isUnrelated({ ...this.givenIncarnations, ...this.incarnations }, incarnations);
    if (!hasSameId || isTwin) {
      // Decide whether our cluster was replaced. Only a configured address can show that, because an advertised name
      // may resolve to an unrelated node from here. A cluster with a new id, such as a restored one, must be at an
      // address of the old one. A cluster with the same id must have a leader, which rules out a single wiped node.
      const isReplaced = isGiven && (hasSameId ? leader : node.view?.cluster_id === this.clusterId);
      if (!isReplaced || this.firstUsable()) {
        for (const other of this.nodes) other.refresh();
        throw new MufakatError("wrong_cluster", `${url} belongs to another cluster.`, { url, retryable: hasSameId });
      }
      for (const old of this.nodes) if (old.isOpen) old.drop(connectionError(old.url, "it was replaced", "unknown"));
      this.clusterId = view.cluster_id;
      this.incarnations = {};
      this.groups = [];
      this.faults.clear();
      this.onReplaced();
    }
    this.faults.delete(node);
    this.reportFaults();
    if (leader) Object.assign(this.incarnations, incarnations);
    if (isGiven) this.givenIncarnations = incarnations;
    node.view = view;
    node.id = view.node_id;
    this.homes?.learn(view, this.nodes);
    this.groups = view.groups.map((group, at) => {
      const known = this.groups[at];
      return known !== undefined && (known.term > group.term || (known.term === group.term && !group.leader))
        ? known
        : group;
    });
    if (this.options.discover !== false) this.discover(view);
  }

  private discover(view: ClusterView): void {
    const { urls, hasToken } = this.options;
    // If any configured address is https, use TLS for all discovered ones. Otherwise a view received without TLS could
    // make the client send its token unencrypted to any address.
    const isSecure = urls.some((url) => url.startsWith("https:"));
    const ids = new Map(
      view.members.flatMap(({ node_id, address }) => (address ? [[memberUrl(address, isSecure, view), node_id]] : [])),
    );
    const left = this.nodes.filter(({ url, failure }) => failure !== undefined && !ids.has(url) && !urls.includes(url));
    for (const node of left) node.drop(connectionError(node.url, "it has left the cluster", "unknown"));
    this.nodes = this.nodes.filter((node) => !left.includes(node));
    for (const [url, id] of ids) {
      if (hasToken === true && !mayGetToken(url, urls)) {
        warnOnce(
          "the client cannot fail over, because its token would leave the machine without TLS. To allow that, list the other nodes with http://.",
        );
        continue;
      }
      const known = this.nodes.find((node) => node.url === url);
      if (known?.isOpen === false) known.id = id;
      else if (known === undefined && !this.nodes.some((node) => node.id === id && node.failure === undefined)) {
        this.nodes.push(this.create(url, id));
      }
    }
  }
}

/**
 * Detects a different cluster that has the same id, because it was set up with the same names. A replica never changes
 * its incarnation, the random id of its data directory (rule M1).
 */
function hasOtherIncarnation(known: Incarnations, shown: Incarnations): boolean {
  return Object.entries(shown).some(([id, own]) => (known[id] ?? own) !== own);
}

/**
 * A stricter {@link hasOtherIncarnation} for an advertised address: if both clusters list replicas, they must also have
 * one in common.
 */
export function isUnrelated(known: Incarnations = {}, shown: Incarnations = {}): boolean {
  const ids = Object.keys(shown);
  if (ids.length === 0 || Object.keys(known).length === 0) return false;
  return hasOtherIncarnation(known, shown) || !ids.some((id) => id in known);
}

function isUsable(node: RemoteNode): boolean {
  return node.isOpen && !node.isAvoided;
}
