import { createGroup } from "../../../src/node/engine/consensus/create-group.ts";
import type { GroupHost } from "../../../src/node/engine/consensus/group-host.ts";
import type { GroupStop } from "../../../src/node/engine/consensus/group-stop.ts";
import type { Members } from "../../../src/node/engine/consensus/members.ts";
import type { Outcome } from "../../../src/core/machine/types.ts";
import type { Backlog, StateMachine, StateRestoration } from "../../../src/node/engine/consensus/state-machine.ts";
import type { TransferResult } from "../../../src/node/engine/consensus/transfers.ts";
import type { DiskState } from "../../../src/node/engine/disk-report.ts";
import type { EngineEvents } from "../../../src/node/engine/engine-host.ts";
import { Engine } from "../../../src/node/engine/engine.ts";
import { type PeerMessage, readPeerMessages, writePeerMessage } from "../../../src/node/engine/peer-messages.ts";
import type { PeerNetwork } from "../../../src/node/engine/ports.ts";
import type { SnapshotEvent } from "../../../src/node/engine/snapshots/group-snapshots.ts";
import { SnapshotBuild } from "../../../src/node/engine/snapshots/snapshot-build.ts";
import type {
  SnapshotFailure,
  SnapshotMade,
  SnapshotMaker,
  SnapshotOrder,
} from "../../../src/node/engine/snapshots/snapshot-maker.ts";
import type { SnapshotPace } from "../../../src/node/engine/snapshots/snapshot-points.ts";
import { SyncTimes } from "../../../src/node/engine/sync-times.ts";
import type { LongTurn } from "../../../src/node/engine/turn-watch.ts";
import { ByteWriter, DecodeError } from "../../../src/core/kernel/bytes.ts";
import { BASE_LEVEL, decodeFeatureLevel } from "../../../src/core/kernel/feature-level.ts";
import { hashText } from "../../../src/core/kernel/hash-table.ts";
import type { SnapshotLimits } from "../../../src/core/raft/options.ts";
import type { GroupLog } from "../../../src/core/raft/storage.ts";
import type { Configuration, Entry, NodeAddress, NodeFacts, ReplicaId } from "../../../src/core/raft/types.ts";
import { MemoryJournal } from "../../../src/sim/fakes/memory-journal.ts";
import { MemorySnapshotFiles } from "../../../src/sim/fakes/memory-snapshot-files.ts";
import type { PinnedExcerpt } from "../../../src/core/wal/excerpt.ts";
import type { LogRecord, WriteAheadLog } from "../../../src/core/wal/records.ts";
import type { SnapshotFiles } from "../../../src/core/wal/snapshot-files.ts";
import { SnapshotStore } from "../../../src/core/wal/snapshot-store.ts";

/** Engine ports that a test drives by hand, and a trivial state machine. */

/** What the engine did, in order: `→2` a frame to replica 2, `flush`, `durable`, `apply 3`. */
export type Trace = string[];

export class FakeLog implements WriteAheadLog {
  readonly recovered = new Map<number, GroupLog>();
  readonly room = { entryBytes: Number.POSITIVE_INFINITY, refusal: undefined as Error | undefined, retry: () => {} };
  /** Keeps flushes in flight until {@link complete}. */
  slow = false;
  /** The next flush fails. */
  broken = false;
  readonly flushed: (readonly LogRecord[])[] = [];
  /** Each group's entries, by index. */
  private readonly entries = new Map<number, Entry[]>();
  /** The number of excerpts not yet released. */
  pins = 0;
  private underWay: (() => void) | undefined;

  constructor(private readonly trace: Trace) {}

  read(group: number, from: number, to: number): Entry[] {
    return this.entriesOf(group).slice(from, to + 1);
  }

  settle(): void {}

  flush(records: readonly LogRecord[], onDurable: (error?: Error) => void): void {
    if (this.underWay !== undefined) throw new Error("a flush started before the previous one was durable");
    this.trace.push("flush");
    this.flushed.push(records);
    this.underWay = () => {
      this.underWay = undefined;
      if (this.broken) {
        onDurable(new Error("no disk"));
        return;
      }
      for (const record of records) {
        if (record.type !== "entries") continue;
        const entries = this.entriesOf(record.group);
        for (const entry of record.entries) entries[entry.index] = entry;
      }
      this.trace.push("durable");
      onDurable();
    };
    if (!this.slow) this.complete();
  }

  pin(group: number, from: number, to: number): PinnedExcerpt {
    this.pins++;
    return { excerpt: { group, from, to, segments: [], positions: [] }, release: () => void this.pins-- };
  }

  complete(): void {
    this.underWay?.();
  }

  get flushing(): boolean {
    return this.underWay !== undefined;
  }

  private entriesOf(group: number): Entry[] {
    const entries = this.entries.get(group);
    if (entries !== undefined) return entries;
    const none: Entry[] = [];
    this.entries.set(group, none);
    return none;
  }
}

/** Builds a snapshot only when the test says so. */
export class FakeSnapshotMaker implements SnapshotMaker {
  readonly orders: { readonly order: SnapshotOrder; readonly done: SnapshotMade }[] = [];

  constructor(
    private readonly files: SnapshotFiles,
    private readonly log: FakeLog,
  ) {}

  make(order: SnapshotOrder, done: SnapshotMade): void {
    this.orders.push({ order, done });
  }

  /** Builds the oldest requested snapshot. */
  complete(): void {
    const next = this.orders.shift();
    if (next === undefined) throw new Error("no snapshot was requested");
    const { files, log: entries } = this;
    const parts = { machine: new EchoMachine(), files, entries, afterEntry: (): void => {} };
    const making = new SnapshotBuild(next.order, parts, next.done);
    while (making.step());
  }

  fail(failure: SnapshotFailure): void {
    this.orders.shift()?.done(failure, undefined);
  }
}

export class FakeNetwork implements PeerNetwork {
  readonly frames: { readonly to: ReplicaId; readonly messages: PeerMessage[] }[] = [];
  readonly disconnected = new Set<ReplicaId>();
  /** The argument of the last `follow`. */
  members: Members | undefined;
  /** Addresses learned from other nodes. */
  readonly places = new Map<ReplicaId, NodeAddress>();

  constructor(private readonly trace: Trace) {}

  follow(members: Members): void {
    this.members = members;
  }

  isConnected(peer: ReplicaId): boolean {
    return !this.disconnected.has(peer);
  }

  told(peer: ReplicaId, address: NodeAddress): void {
    this.places.set(peer, address);
  }

  send(peer: ReplicaId, frame: Uint8Array): boolean {
    if (!this.isConnected(peer)) return false;
    const messages = readPeerMessages(frame.slice());
    if (messages === undefined) throw new Error("the engine sent a malformed frame");
    this.frames.push({ to: peer, messages });
    this.trace.push(`→${peer}`);
    return true;
  }

  /** Returns the messages sent since the last call. */
  take(): { to: ReplicaId; message: PeerMessage }[] {
    return this.frames.splice(0).flatMap(({ to, messages }) => messages.map((message) => ({ to, message })));
  }
}

/** Answers a command with "did COMMAND" at once. `wait` stays queued until `wake SEQUENCE` is applied. */
export class EchoMachine implements StateMachine<string> {
  readonly applied: string[] = [];
  readonly known = new Set<number>();
  deadlineMs: number | undefined;
  /** The machine starts at the base level, so that a test's log needs no `feature` entry. */
  featureLevel = BASE_LEVEL;
  records: number | undefined;
  backlog: Backlog | undefined;
  changes = 0;
  /** Called for each entry, before it is applied. */
  onApply: (entry: Entry) => void = () => {};

  apply(entry: Entry, emit: (outcome: Outcome<string>) => void): void {
    this.onApply(entry);
    if (entry.kind === "time" && entry.leaseTimeMs >= (this.deadlineMs ?? Infinity)) this.deadlineMs = undefined;
    if (entry.kind === "feature") this.featureLevel = decodeFeatureLevel(entry.payload);
    if (entry.kind !== "command") return;
    const { ingress, sequence, command } = JSON.parse(new TextDecoder().decode(entry.payload)) as {
      ingress: number;
      sequence: number;
      command: string;
    };
    this.applied.push(command);
    if (command === "register") this.known.add(ingress);
    if (!this.known.has(ingress)) emit({ ingress, sequence, result: "stale" });
    else if (command === "wait") emit({ ingress, sequence });
    else {
      const woken = /^wake (\d+)$/.exec(command)?.[1];
      if (woken !== undefined) emit({ ingress, sequence: Number(woken), result: "woken" });
      emit({ ingress, sequence, result: `did ${command}` });
    }
  }

  nextDeadlineMs(): number | undefined {
    return this.deadlineMs;
  }

  digest(): string {
    return this.applied.join();
  }

  readonly stateHashFormula = 1;

  stateHash(): number {
    return hashText(this.digest()) >>> 0;
  }

  reset(): void {
    this.applied.length = 0;
    this.known.clear();
    this.featureLevel = BASE_LEVEL;
  }

  /** Answers every query with the applied commands. */
  answer(): Uint8Array {
    return new TextEncoder().encode(this.digest());
  }

  snapshot(): Iterable<Uint8Array> {
    const { applied, known, deadlineMs } = this;
    return [new TextEncoder().encode(JSON.stringify({ applied, known: [...known], deadlineMs }))];
  }

  restore(): StateRestoration {
    const taken = new ByteWriter();
    return {
      take: (bytes) => taken.raw(bytes),
      refer: () => {
        throw new DecodeError("the echo machine has no pages");
      },
      finish: () => {
        const state = readEchoState(taken.written());
        this.applied.splice(0, Infinity, ...state.applied);
        this.known.clear();
        for (const ingress of state.known) this.known.add(ingress);
        this.deadlineMs = state.deadlineMs;
      },
    };
  }
}

function readEchoState(content: Uint8Array): { applied: string[]; known: number[]; deadlineMs?: number } {
  try {
    return JSON.parse(new TextDecoder().decode(content));
  } catch {
    throw new DecodeError("invalid echo machine snapshot");
  }
}

const protocol = {
  encode: (envelope: object) => new TextEncoder().encode(JSON.stringify(envelope)),
  register: "register",
  cancel: (_ingress: number, sequence: number) => `cancel ${sequence}`,
  isStale: (result: string) => result === "stale",
  encodeResult: (result: string) => new TextEncoder().encode(result),
  decodeResult: (bytes: Uint8Array) => new TextDecoder().decode(bytes),
};

/** An engine on fake ports, with the control group and any that the test adds. The test runs its turns. */
export class FakeNode {
  nowMs = 1_000;
  readonly trace: Trace = [];
  readonly log = new FakeLog(this.trace);
  readonly network: FakeNetwork;
  readonly machine = new EchoMachine();
  readonly journal = new MemoryJournal();
  readonly files = new MemorySnapshotFiles();
  readonly store = new SnapshotStore(this.files);
  readonly maker = new FakeSnapshotMaker(this.files, this.log);
  readonly news: SnapshotEvent[] = [];
  readonly engine: Engine;
  readonly host: GroupHost<string, string>;
  readonly failures: Error[] = [];
  /** The targets of the leadership transfers that this node started. */
  readonly handedTo: ReplicaId[] = [];
  readonly diskStates: DiskState[] = [];
  readonly syncTimes = new SyncTimes();
  readonly stops: GroupStop[] = [];
  /** The peers that were reported to hold the cluster below the base level. */
  readonly heldBy: { readonly peer: ReplicaId; readonly level: number }[] = [];
  readonly longTurns: LongTurn[] = [];
  turnWanted = false;
  readonly repairedTo: number[] = [];

  constructor(
    readonly self: ReplicaId,
    voters: readonly ReplicaId[],
    /** The identity of this node's ingress. */
    readonly identity = 7_000 + self,
    featureLevel = BASE_LEVEL,
    snapshotLimits?: SnapshotLimits & SnapshotPace,
  ) {
    this.network = new FakeNetwork(this.trace);
    const events: EngineEvents = {
      failed: (error) => this.failures.push(error),
      leaderChanged: () => {},
      handingOver: (_group, _term, to) => this.handedTo.push(to),
      diskChanged: (state) => this.diskStates.push(state),
      repaired: (_group, index) => this.repairedTo.push(index),
      turnTooLong: (turn) => this.longTurns.push(turn),
      groupStopped: (_group, stop) => this.stops.push(stop),
      peerHeld: (peer, level) => this.heldBy.push({ peer, level }),
      snapshotEvent: (_group, news) => this.news.push(news),
    };
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs };
    const scheduler = { requestTurn: () => void (this.turnWanted = true) };
    this.engine = new Engine(
      self,
      {
        clock,
        network: this.network,
        scheduler,
        heartbeatIntervalMs: 50,
        log: this.log,
        snapshots: { store: this.store, maker: this.maker },
        syncTimes: this.syncTimes,
        featureLevel,
        shards: { replicas: 3 },
      },
      events,
    );
    this.host = this.createGroup(0, firstOf(voters), this.machine, snapshotLimits);
    this.machine.onApply = ({ index }) => this.trace.push(`apply ${index}`);
  }

  /** Adds a group. With no voters, this node has no replica of it. */
  addGroup(
    group: number,
    voters: readonly ReplicaId[],
    machine = new EchoMachine(),
    snapshotLimits?: SnapshotLimits & SnapshotPace,
  ): GroupHost<string, string> {
    return this.createGroup(group, { voters, learners: [] }, machine, snapshotLimits);
  }

  private createGroup(
    group: number,
    configuration: Configuration,
    machine: EchoMachine,
    snapshotLimits: (SnapshotLimits & SnapshotPace) | undefined,
  ): GroupHost<string, string> {
    const timing = { electionTimeoutMs: 300, heartbeatIntervalMs: 50, stateHashEvery: 10 };
    const rest = snapshotLimits === undefined ? {} : { snapshotLimits };
    const options = { group, configuration, ...timing, machine, journal: this.journal, protocol, ...rest };
    const random = { next: () => this.self / 10, identity: () => this.identity + 100 * group };
    const host = createGroup(options, this.engine, this.log, random);
    this.engine.addGroup(host);
    return host;
  }

  turn(): void {
    this.turnWanted = false;
    this.engine.turn();
  }

  tick(ms = 10): void {
    this.nowMs += ms;
    this.engine.tick();
    this.turn();
  }

  /** Delivers a frame without running a turn. @returns whether it could be decoded */
  receive(from: ReplicaId, ...messages: readonly PeerMessage[]): boolean {
    const writer = new ByteWriter();
    for (const message of messages) writePeerMessage(writer, message);
    return this.engine.onFrame(from, writer.copy());
  }

  transfer(to: ReplicaId, ends: TransferResult[] = []): TransferResult[] {
    this.host.transferLeadership(to, this.nowMs, (end) => ends.push(end));
    this.engine.wake();
    return ends;
  }

  submit(command: string, ends: string[] = [], host = this.host): string[] {
    const settle = (end: { result: string } | { failure: string }): void => {
      ends.push("result" in end ? end.result : end.failure);
    };
    host.ingress.submit(command, this.nowMs, { cancellable: true }, settle);
    this.engine.wake();
    return ends;
  }

  read(ends: (number | undefined)[] = []): (number | undefined)[] {
    this.host.readBarrier(this.nowMs, (index) => ends.push(index));
    this.engine.wake();
    return ends;
  }
}

/** A cluster of fake nodes whose frames are delivered in explicit rounds. */
export class FakeNodes {
  readonly nodes: FakeNode[];

  /** @param levels the feature level that each node supports; defaults to the base level */
  constructor(size: number, levels: readonly number[] = [], snapshotLimits?: SnapshotLimits & SnapshotPace) {
    const voters = Array.from({ length: size }, (_, i) => i + 1);
    this.nodes = voters.map((id, i) => new FakeNode(id, voters, undefined, levels[i], snapshotLimits));
  }

  /** Adds a node with the next id. It learns the configuration only from its log. */
  join(featureLevel = BASE_LEVEL): FakeNode {
    const node = new FakeNode(this.nodes.length + 1, [], undefined, featureLevel);
    for (const other of this.nodes) {
      other.engine.onConnected(node.self, nodeFactsOf(node.self));
      node.engine.onConnected(other.self, nodeFactsOf(other.self));
    }
    this.nodes.push(node);
    return node;
  }

  /** Adds a group on every node. Only `voters` have a replica. */
  addGroup(group: number, voters: readonly ReplicaId[]): GroupHost<string, string>[] {
    return this.nodes.map((node) => node.addGroup(group, voters.includes(node.self) ? voters : []));
  }

  /** Drops all frames to and from the node. */
  isolate(id: ReplicaId): void {
    for (const { self } of this.nodes) {
      if (self === id) continue;
      this.cut(id, self);
      this.cut(self, id);
    }
  }

  /** Restores all connections. */
  connect(): void {
    for (const node of this.nodes) {
      const lost = [...node.network.disconnected];
      node.network.disconnected.clear();
      for (const peer of lost) node.engine.onConnected(peer, nodeFactsOf(peer));
    }
  }

  node(id: ReplicaId): FakeNode {
    const node = this.nodes[id - 1];
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  /** Delivers frames and runs requested turns until the cluster is idle. */
  settle(): void {
    for (let rounds = 0; this.round(); rounds++)
      if (rounds > 1_000) throw new Error("the cluster does not become idle");
  }

  /** Advances every node's clock. */
  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 10) {
      for (const node of this.nodes) node.tick();
      this.settle();
    }
  }

  /** Runs the requested turns and delivers their frames. @returns false if there was nothing to do */
  round(): boolean {
    let busy = false;
    for (const node of this.nodes) {
      if (node.turnWanted) {
        busy = true;
        node.turn();
      }
      for (const { to, message } of node.network.take()) {
        busy = true;
        this.node(to).receive(node.self, message);
      }
    }
    return busy;
  }

  private cut(from: ReplicaId, to: ReplicaId): void {
    const { network, engine } = this.node(from);
    network.disconnected.add(to);
    engine.onDisconnected(to);
  }
}

/** The initial configuration as an operator writes it, without incarnations. */
function firstOf(voters: readonly ReplicaId[]): Configuration {
  const nodes = new Map(voters.map((replica) => [replica, { ...nodeFactsOf(replica), incarnation: 0 }]));
  return { voters, learners: [], facts: { nextReplica: Math.max(0, ...voters) + 1, nodes } };
}

/** The facts that the replica's node announces. */
export function nodeFactsOf(replica: ReplicaId): NodeFacts {
  const peerAddress = { host: `node${replica}`, port: 1 };
  return { nodeId: `node${replica}`, incarnation: replica, peerAddress, clientAddress: undefined };
}

/** Requests a snapshot of everything applied so far. */
export function takeSnapshot(host: GroupHost<string, string>, done: SnapshotMade): void {
  const { log } = host.raft;
  host.markSnapshot(log.appliedIndex, log.term(log.appliedIndex) ?? 0).build(done);
}
