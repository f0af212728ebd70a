import type { Caller } from "../../library/client/caller.ts";
import type { MufakatError } from "../../library/client/errors.ts";
import type { Output } from "../../library/client/operations.ts";
import { clusterTroubles, type Group, leadershipFault, mergeGroups } from "../../troubles/nodes.ts";
import type { Trouble } from "../../troubles/trouble.ts";
import { Feed } from "./feed.ts";
import type { Figures } from "./rates.ts";
import { type Moment, momentsOf } from "./track.ts";

export const TICK_MS = 1_000;

export type { Group };

export interface Member {
  readonly id: string;
  readonly facts: Figures["cluster"]["members"][number];
  readonly address: string | undefined;
  /** `unseen` means that the node does not answer this browser, but other nodes are connected to it. */
  readonly state: "up" | "connecting" | "unseen" | "gone";
  /** The connection to the node. Defined only while the node is up. */
  readonly feed: Feed | undefined;
}

/** The cluster as the nodes that answer describe it. */
export interface View {
  /** The node that serves the page's listings and actions. */
  readonly caller: Caller;
  readonly figures: Figures;
  readonly token: Output<"node.rights">["token"];
  readonly members: readonly Member[];
  readonly groups: readonly Group[];
  /** The troubles of the cluster itself. */
  readonly faults: readonly Trouble[];
  /** Why some or all requests cannot be served, if a group has no leader. */
  readonly outage: string | undefined;
  /** When `figures` arrived, by `Date.now`. */
  readonly readAtMs: number;
  /** The nodes' rates over time, oldest first. The last element has the current rates. */
  readonly history: readonly Moment[];
  readonly isPaused: boolean;
  /** A cluster that keeps its queues in Redis has neither jobs nor topics. */
  readonly hasQueuesInRedis: boolean;
}

/**
 * Keeps one {@link Feed} (a connection) per member, starting with the node that served the page. Polls the members at
 * every tick, and at once when one announces a new leader or its connection breaks. A hidden or paused page does not
 * poll.
 */
export class Live {
  isPaused = false;
  private readonly feeds = new Map<string, Feed>();
  private readonly home: Feed;
  private current: Feed;
  private clusterId: string | undefined;
  private ticks = 0;
  /** The charts' data. Not updated while the user has frozen the view. */
  private history: readonly Moment[] = [];
  private readonly tick = (): void => {
    if (this.isPaused || globalThis.document?.hidden) return;
    this.ticks++;
    this.chart();
    this.pollAll();
  };
  private readonly timer = setInterval(this.tick, TICK_MS);

  constructor(
    private readonly url: string,
    private readonly token: string | undefined,
    private readonly onChange: () => void,
  ) {
    this.home = this.current = this.open(url);
    globalThis.document?.addEventListener("visibilitychange", this.tick);
  }

  /** The error to show when no view of the cluster is available. An error that a node sent is preferred. */
  get error(): MufakatError | undefined {
    return [...this.feeds.values()].find(({ error }) => error?.status !== undefined)?.error ?? this.home.error;
  }

  view(): View | undefined {
    const { caller, figures, rights } = this.current;
    if (figures === undefined) return undefined;
    const answering = this.answering();
    const clusters = answering.flatMap((feed) => feed.figures?.cluster ?? []);
    const members = figures.cluster.members.map((facts): Member => {
      const id = facts.node_id;
      const address = figures.published[id];
      const feed = answering.find(({ nodeId }) => nodeId === id);
      const isConnected = clusters.some((cluster) =>
        cluster.members.some((each) => each.node_id === id && each.connected),
      );
      const isTrying = address !== undefined && this.feeds.get(this.urlOf(address))?.error === undefined;
      const placeholder = isTrying && this.ticks < 3 ? "connecting" : "unseen";
      return { id, facts, address, feed, state: feed !== undefined ? "up" : isConnected ? placeholder : "gone" };
    });
    const reporting = [this.current, ...answering.filter((feed) => feed !== this.current)];
    const facts = {
      statuses: reporting.flatMap((feed) => feed.figures?.cluster ?? []),
      down: new Map(members.filter(({ state }) => state === "gone").map(({ id }) => [id, undefined])),
      ledgers: reporting.flatMap((feed) => feed.figures?.ledger ?? []),
    };
    return {
      caller,
      figures,
      token: rights?.token ?? null,
      members,
      groups: mergeGroups(facts),
      faults: clusterTroubles(facts),
      outage: leadershipFault(facts),
      readAtMs: this.current.readAtMs,
      history: this.history,
      isPaused: this.isPaused,
      hasQueuesInRedis: figures.cluster.redis?.some(({ store }) => store === "queues") ?? false,
    };
  }

  togglePause(): void {
    this.isPaused = !this.isPaused;
    this.pollAll();
    this.onChange();
  }

  close(): void {
    clearInterval(this.timer);
    globalThis.document?.removeEventListener("visibilitychange", this.tick);
    for (const { caller } of this.feeds.values()) void caller.close();
    this.feeds.clear();
  }

  private answering(): Feed[] {
    return [...this.feeds.values()].filter(
      ({ figures }) => figures !== undefined && figures.cluster.cluster_id === this.clusterId,
    );
  }

  /** Updates the charts' history. It includes the past figures of nodes that are gone. */
  private chart(): void {
    const feeds = [...this.feeds.values()].filter(({ clusterId }) => clusterId === this.clusterId);
    if (!this.isPaused) this.history = momentsOf(feeds, Date.now());
  }

  private pollAll(): void {
    if (!this.isPaused) for (const feed of this.feeds.values()) feed.poll();
  }

  private changed(): void {
    if (this.feeds.size === 0) return;
    // Remember the cluster id of the node that served the page. From this browser, a member's address may lead to
    // another cluster, and without this id an action such as a purge could be sent there.
    this.clusterId = this.home.figures?.cluster.cluster_id ?? this.clusterId;
    const answering = this.answering().sort((a, b) => Number(b === this.current) - Number(a === this.current));
    this.current = answering.find(({ figures }) => figures?.cluster.groups[0]?.leader) ?? answering[0] ?? this.home;
    if (this.current.figures !== undefined) this.follow(this.current.figures);
    this.onChange();
  }

  private follow({ published }: Figures): void {
    const urls = Object.entries(published).flatMap(([id, address]) =>
      id === this.home.nodeId ? [] : this.urlOf(address),
    );
    for (const url of urls) if (!this.feeds.has(url)) this.open(url);
    for (const [url, feed] of this.feeds) {
      if (feed === this.home || feed === this.current || urls.includes(url)) continue;
      this.feeds.delete(url);
      void feed.caller.close();
    }
  }

  private urlOf(address: string): string {
    return `${new URL(this.url).protocol}//${address}`;
  }

  private open(url: string): Feed {
    const feed = new Feed(
      url,
      this.token,
      () => this.changed(),
      () => this.pollAll(),
      () => this.chart(),
    );
    this.feeds.set(url, feed);
    feed.poll();
    return feed;
  }
}
