import type { PeerEvents, PeerNetwork } from "../../node/engine/ports.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { NodeFacts, ReplicaId } from "../../core/raft/types.ts";
import { KnownPeers } from "./known-peers.ts";
import type { Profile } from "../profile.ts";
import type { Scheduler } from "../scheduler.ts";

/** One direction between two nodes. Each direction connects, breaks and is blocked independently. */
interface Link {
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  up: boolean;
  /** Identifies the connection. Frames of an earlier connection never arrive. */
  generation: number;
  connecting: boolean;
  /** The number of active faults that block the link. */
  blocks: number;
  extraLatencyMs: number;
  /** Frames that wait for the block to end. */
  held: Uint8Array[];
  lastArrivalMs: number;
}

export interface Endpoint {
  readonly events: PeerEvents;
  readonly facts: NodeFacts;
  /** Called when a peer reports that this node was removed. The node must stop. */
  readonly removed: () => void;
  /** Called after each completed handshake. */
  readonly met: () => void;
  /** False once the process has died. */
  readonly isAlive: () => boolean;
}

/** Sees every frame when it is sent. @returns the bytes to carry instead, or undefined for none */
export type Tap = (from: ReplicaId, to: ReplicaId, frame: Uint8Array) => Uint8Array | undefined;

const RECONNECT_MS = 60;
/** The maximum delay of a very late frame, long enough for several leader changes. */
const STRAGGLER_MS = 3_000;
/** More replicas than any run has. */
const MAX_REPLICAS = 1_000;

/** The cluster's links. Frames are delayed, held while a link is blocked, and lost when their connection breaks. */
export class SimNetwork {
  private readonly links = new Map<number, Link>();
  private readonly endpoints = new Map<ReplicaId, Endpoint>();
  private readonly knownPeers = new Map<ReplicaId, KnownPeers>();
  /** The node id of each replica, including those that have left. */
  private readonly nodeIds = new Map<ReplicaId, string>();
  framesSent = 0;
  framesLost = 0;
  private heals = 0;
  /**
   * True until the faults are healed. After that, frames arrive within a fraction of an election timeout, which
   * progress requires (partial synchrony: Dwork, Lynch, Stockmeyer 1988).
   */
  isBad = true;

  constructor(
    private readonly scheduler: Pick<Scheduler, "nowMs" | "after">,
    private readonly random: Prng,
    private readonly profile: Pick<
      Profile,
      "network" | "latencyMs" | "slowFrames" | "loss" | "duplication" | "stragglers"
    >,
    private readonly tap: Tap,
  ) {}

  /** The network interface of node `self`. */
  port(self: ReplicaId): PeerNetwork {
    const knownPeers = new KnownPeers();
    this.knownPeers.set(self, knownPeers);
    return {
      follow: (members) => {
        knownPeers.follow(members);
        this.followed(self);
      },
      isConnected: (peer) => this.link(self, peer).up,
      send: (peer, frame) => this.send(this.link(self, peer), frame),
    };
  }

  /** Called when a process starts. Its links connect shortly after. */
  attach(node: ReplicaId, endpoint: Endpoint): void {
    this.endpoints.set(node, endpoint);
    this.nodeIds.set(node, endpoint.facts.nodeId);
    for (const other of this.endpoints.keys()) {
      if (other === node) continue;
      this.connectLater(this.link(node, other));
      this.connectLater(this.link(other, node));
    }
  }

  /** Called when a process dies. Breaks its connections. */
  detach(node: ReplicaId): void {
    this.endpoints.delete(node);
    for (const link of this.of(node)) this.break(link);
  }

  /** @returns a function that lifts the block, unless `heal` already has */
  block(from: ReplicaId, to: ReplicaId): () => void {
    const link = this.link(from, to);
    const { heals } = this;
    link.blocks++;
    return () => {
      if (heals !== this.heals) return;
      link.blocks--;
      if (link.blocks === 0) this.reopen(link);
    };
  }

  /** @returns a function that removes the extra latency */
  clog(from: ReplicaId, to: ReplicaId, extraLatencyMs: number): () => void {
    const link = this.link(from, to);
    link.extraLatencyMs = extraLatencyMs;
    return () => {
      link.extraLatencyMs = 0;
    };
  }

  /** Breaks the connection, which then reconnects. */
  disconnect(from: ReplicaId, to: ReplicaId): void {
    this.break(this.link(from, to));
  }

  /** Whether the node and the running peers do not know each other, so neither side will ever dial. */
  isForgotten(node: ReplicaId): boolean {
    const others = [...this.endpoints.keys()].filter((other) => other !== node);
    return others.every((other) => !this.knows(node, other) && !this.knows(other, node));
  }

  /** Ends all blocks and extra latencies, and sends the frames that blocked links held back. */
  heal(): void {
    this.heals++;
    for (const link of this.links.values()) {
      link.blocks = 0;
      link.extraLatencyMs = 0;
      this.reopen(link);
    }
  }

  private reopen(link: Link): void {
    const held = link.held;
    link.held = [];
    for (const frame of held) this.carry(link, frame);
    if (!link.up) this.connectLater(link);
  }

  private link(from: ReplicaId, to: ReplicaId): Link {
    const key = from * MAX_REPLICAS + to;
    let link = this.links.get(key);
    if (link === undefined) {
      const state = { up: false, generation: 0, connecting: false, blocks: 0, extraLatencyMs: 0 };
      link = { from, to, ...state, held: [], lastArrivalMs: 0 };
      this.links.set(key, link);
    }
    return link;
  }

  private of(node: ReplicaId): Link[] {
    return [...this.links.values()].filter(({ from, to }) => from !== to && (from === node || to === node));
  }

  /** Closes connections to peers that the node no longer knows. */
  private followed(node: ReplicaId): void {
    for (const link of this.of(node)) {
      const peer = link.from === node ? link.to : link.from;
      if (link.up && !this.knows(node, peer)) this.break(link);
    }
  }

  /** Whether `node` would dial `other`. */
  private knows(node: ReplicaId, other: ReplicaId): boolean {
    const nodeId = this.nodeIds.get(other);
    return nodeId !== undefined && this.knownPeers.get(node)?.knows(other, nodeId) === true;
  }

  private connectLater(link: Link): void {
    if (link.connecting || link.from === link.to) return;
    link.connecting = true;
    this.scheduler.after(this.random.next() * RECONNECT_MS, 0, () => this.connect(link));
  }

  private connect(link: Link): void {
    link.connecting = false;
    const from = this.endpoints.get(link.from);
    if (link.up || from === undefined || !this.endpoints.has(link.to)) return;
    // A handshake needs both directions.
    if (link.blocks > 0 || this.link(link.to, link.from).blocks > 0) {
      this.connectLater(link);
      return;
    }
    const to = this.endpoints.get(link.to);
    if (to === undefined || !this.shakeHands(link, from, to)) return;
    link.up = true;
    link.generation++;
    // Real nodes record on disk that they have met a peer before any frame passes (rule M1).
    for (const each of [from, to]) each.met();
    this.tell(link, from, () => from.events.onConnected(link.to, to.facts));
  }

  /** Succeeds if one side dials and both accept. Any peer tells a removed node that it was removed. */
  private shakeHands(link: Link, from: Endpoint, to: Endpoint): boolean {
    const one = this.knownPeers.get(link.from);
    const other = this.knownPeers.get(link.to);
    if (one === undefined || other === undefined) return false;
    const dials = this.knows(link.from, link.to);
    const isDialed = this.knows(link.to, link.from);
    if (dials || isDialed) {
      const answer = other.greet(link.from, from.facts.nodeId, dials);
      if (answer === "removed") {
        this.tell(link, from, () => from.removed());
        return false;
      }
      if (answer === "accepted" && one.greet(link.to, to.facts.nodeId, isDialed) === "accepted") return true;
    }
    this.connectLater(link);
    return false;
  }

  private break(link: Link): void {
    link.held = [];
    if (!link.up) return;
    link.up = false;
    link.generation++;
    const from = this.endpoints.get(link.from);
    if (from !== undefined) this.tell(link, from, () => from.events.onDisconnected(link.to));
    this.connectLater(link);
  }

  private tell(link: Link, endpoint: Endpoint, what: () => void): void {
    this.scheduler.after(0, link.from, () => {
      if (endpoint.isAlive()) what();
    });
  }

  private send(link: Link, frame: Uint8Array): boolean {
    if (!link.up) return false;
    this.framesSent++;
    const tapped = this.tap(link.from, link.to, frame);
    if (tapped === undefined) return true;
    const { profile, random } = this;
    if (profile.network === "datagrams") {
      if (link.blocks > 0 || (this.isBad && random.chance(profile.loss))) {
        this.framesLost++;
        return true;
      }
      const copies = random.chance(profile.duplication) ? 2 : 1;
      for (let copy = 0; copy < copies; copy++) {
        this.carry(link, tapped, random.chance(profile.stragglers) ? STRAGGLER_MS * random.next() : 0);
      }
    } else if (link.blocks > 0) link.held.push(tapped);
    else this.carry(link, tapped);
    return true;
  }

  private carry(link: Link, frame: Uint8Array, lateMs = 0): void {
    const { random, profile, scheduler } = this;
    const { min, max } = profile.latencyMs;
    const slow = this.isBad && random.chance(profile.slowFrames) ? 10 : 1;
    let arrivalMs = scheduler.nowMs + (min + (max - min) * random.next()) * slow + link.extraLatencyMs + lateMs;
    if (profile.network === "connections") {
      arrivalMs = Math.max(arrivalMs, link.lastArrivalMs);
      link.lastArrivalMs = arrivalMs;
    }
    const { generation } = link;
    const endpoint = this.endpoints.get(link.to);
    if (endpoint === undefined) return;
    scheduler.after(arrivalMs - scheduler.nowMs, link.to, () => {
      if (!endpoint.isAlive()) return;
      if (profile.network === "connections" && link.generation !== generation) this.framesLost++;
      else endpoint.events.onFrame(link.from, frame);
    });
  }
}
