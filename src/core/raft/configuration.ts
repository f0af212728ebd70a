import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, DecodeError } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { decodeReplicaCount, encodeReplicaCount } from "../kernel/replica-count.ts";
import type {
  Configuration,
  ConfigurationFacts,
  GroupId,
  NodeAddress,
  NodeFacts,
  ReplicaId,
  Revival,
} from "./types.ts";

/** A configuration and the index of its entry. The initial configuration has index 0. */
export interface ConfigurationAt {
  readonly index: number;
  readonly configuration: Configuration;
}

/**
 * Whether a change is safe: at most one replica joins, leaves or changes role, so old and new majorities overlap. A
 * change may also leave the members alone and update only `facts` or `asOf`. `asOf` must not decrease (rule R6).
 */
export function isOneStep(before: Configuration, after: Configuration): boolean {
  const [seenBefore, seen] = [before.asOf ?? 0, after.asOf ?? 0];
  if (after.voters.length === 0 || seen < seenBefore) return false;
  const replicas = new Set([...before.voters, ...before.learners, ...after.voters, ...after.learners]);
  let changed = 0;
  for (const replica of replicas) if (roleIn(before, replica) !== roleIn(after, replica)) changed++;
  if (changed === 0) return seen > seenBefore || (after.facts !== undefined && after.facts !== before.facts);
  return changed === 1;
}

/** Compares members only. The initial configuration's facts come from each node's settings and may differ. */
export function isSame(one: Configuration, other: Configuration): boolean {
  return isSameList(one.voters, other.voters) && isSameList(one.learners, other.learners);
}

export function roleIn({ voters, learners }: Configuration, replica: ReplicaId): "voter" | "learner" | "none" {
  if (voters.includes(replica)) return "voter";
  return learners.includes(replica) ? "learner" : "none";
}

/** The payload of a `configuration` entry. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter(16);
  writeConfiguration(writer, configuration);
  return writer.copy();
}

/** @throws {DecodeError} for anything that {@link encodeConfiguration} does not write */
export function decodeConfiguration(payload: Uint8Array): Configuration {
  const reader = new ByteReader(payload);
  const configuration = readConfiguration(reader);
  reader.finish();
  return configuration;
}

/**
 * Encodes a configuration. `facts.replicaCount` is stored in the field for `asOf`. The two never conflict, because only
 * a shard has `asOf` and only the control group has `facts`.
 */
export function writeConfiguration(writer: ByteWriter, { voters, learners, facts, asOf = 0 }: Configuration): void {
  const { leaving = [], revived = [], replicaCount } = facts ?? {};
  assert(facts === undefined || asOf === 0, "a configuration has both facts and asOf");
  const mark = replicaCount === undefined ? asOf : encodeReplicaCount(replicaCount);
  // An empty block for `asOf` and `leaving` signals that revivals (shards restarted after losing their majority)
  // follow.
  if (revived.length > 0) writeMarks(writer, 0, []);
  if (revived.length > 0 || mark > 0 || leaving.length > 0) writeMarks(writer, mark, leaving);
  if (revived.length > 0) writeRevived(writer, revived);
  for (const replicas of [voters, learners]) writeReplicas(writer, replicas);
  writer.varint(facts?.nextReplica ?? 0);
  if (facts === undefined) return;
  for (const replica of [...voters, ...learners]) {
    const node = facts.nodes.get(replica);
    assert(node !== undefined && replica < facts.nextReplica, "configuration has no facts for a replica");
    writeNode(writer, node);
  }
}

export function readConfiguration(reader: ByteReader): Configuration {
  const first = readReplicas(reader);
  let marks = first.length === MARKED ? readMarks(reader) : undefined;
  const hasRevived = marks?.asOf === 0 && marks.leaving.length === 0;
  if (hasRevived && readReplicas(reader).length !== MARKED)
    throw new DecodeError("empty marks must be followed by revivals");
  if (hasRevived) marks = readMarks(reader);
  const revived = hasRevived ? readRevived(reader) : [];
  const voters = marks === undefined ? first : readReplicas(reader);
  const learners = readReplicas(reader);
  const all = new Set([...voters, ...learners]);
  const isSound = voters.length > 0 && all.size === voters.length + learners.length && !all.has(0);
  if (!isSound) throw new DecodeError("configuration needs a voter and unique, nonzero replica ids");
  const { asOf = 0, leaving = [] } = marks ?? {};
  const nextReplica = reader.varint();
  const canLeave = leaving.every((replica) => nextReplica > 0 && all.has(replica));
  if (!canLeave) throw new DecodeError("leaving replica is not a member");
  if (hasRevived && nextReplica === 0) throw new DecodeError("configuration has revivals but no facts");
  if (nextReplica === 0) return { voters, learners, ...(asOf > 0 && { asOf }) };
  if (Math.max(...all) >= nextReplica) throw new DecodeError("replica id has not been allocated");
  const nodes = new Map<ReplicaId, NodeFacts>();
  for (const replica of all) nodes.set(replica, readNode(reader));
  const facts = { nextReplica, nodes, ...(leaving.length > 0 && { leaving }), ...(revived.length > 0 && { revived }) };
  return { voters, learners, facts: asOf === 0 ? facts : { ...facts, replicaCount: decodeReplicaCount(asOf) } };
}

/** A voter count of 0, which is otherwise invalid, signals that the optional fields `asOf` and `leaving` follow. */
const MARKED = 0;

function writeMarks(writer: ByteWriter, asOf: number, leaving: readonly ReplicaId[]): void {
  writer.varint(MARKED);
  writer.varint(asOf);
  writeReplicas(writer, leaving);
}

function readMarks(reader: ByteReader): { readonly asOf: number; readonly leaving: readonly ReplicaId[] } {
  return { asOf: reader.varint(), leaving: readReplicas(reader) };
}

function writeRevived(writer: ByteWriter, revived: readonly Revival[]): void {
  writer.varint(revived.length);
  for (const { group, generation, replica } of revived) {
    for (const value of [group, generation, replica]) writer.varint(value);
  }
}

function readRevived(reader: ByteReader): Revival[] {
  const count = reader.varint();
  if (count === 0 || count > limits.maxShards) throw new DecodeError("invalid number of revived shards");
  const revived: Revival[] = [];
  for (let i = 0; i < count; i++) {
    const revival = { group: reader.varint(), generation: reader.varint(), replica: reader.varint() };
    if (revival.group === 0 || revival.generation === 0)
      throw new DecodeError("revival group and generation must be positive");
    revived.push(revival);
  }
  return revived;
}

export function writeNode(writer: ByteWriter, { nodeId, incarnation, peerAddress, clientAddress }: NodeFacts): void {
  writer.string(nodeId);
  writer.varint(incarnation);
  writeAddress(writer, peerAddress);
  writeAddress(writer, clientAddress ?? NO_ADDRESS);
}

export function readNode(reader: ByteReader): NodeFacts {
  const nodeId = reader.string();
  if (nodeId === "" || nodeId.length > limits.maxNodeIdBytes) throw new DecodeError("node id is empty or too long");
  const incarnation = reader.varint();
  const peerAddress = readAddress(reader);
  const clientAddress = readAddress(reader);
  return { nodeId, incarnation, peerAddress, clientAddress: clientAddress.host === "" ? undefined : clientAddress };
}

const NO_ADDRESS: NodeAddress = { host: "", port: 0 };

export function writeAddress(writer: ByteWriter, { host, port }: NodeAddress): void {
  writer.string(host);
  writer.varint(port);
}

/** @throws {DecodeError} */
export function readAddress(reader: ByteReader): NodeAddress {
  const host = reader.string();
  const port = reader.varint();
  if (host.length > limits.maxHostBytes || port > 65_535) throw new DecodeError("invalid host or port");
  return { host, port };
}

/** Returns the configuration's `facts` (its data about member nodes) with one replica's node added or updated. */
export function withNode({ facts }: Configuration, replica: ReplicaId, node: NodeFacts): ConfigurationFacts {
  const nextReplica = Math.max(facts?.nextReplica ?? 1, replica + 1);
  return { ...facts, nextReplica, nodes: new Map(facts?.nodes).set(replica, node) };
}

/**
 * Returns the configuration's `facts` (its data about member nodes) without one replica. That replica's id is never
 * reused.
 */
export function withoutNode({ facts }: Configuration, replica: ReplicaId): ConfigurationFacts | undefined {
  if (facts === undefined) return undefined;
  const nodes = new Map(facts.nodes);
  nodes.delete(replica);
  return withLeaving(
    { ...facts, nodes },
    (facts.leaving ?? []).filter((other) => other !== replica),
  );
}

/** Returns `facts` with the list of leaving replicas replaced. */
export function withLeaving(facts: ConfigurationFacts, leaving: readonly ReplicaId[]): ConfigurationFacts {
  const { leaving: _before, ...rest } = facts;
  return { ...rest, ...(leaving.length > 0 && { leaving }) };
}

/**
 * Returns `facts` with a revival (a shard's restart after losing its majority), which replaces that shard's last one.
 */
export function withRevival(facts: ConfigurationFacts, revival: Revival): ConfigurationFacts {
  const others = (facts.revived ?? []).filter(({ group }) => group !== revival.group);
  return { ...facts, revived: [...others, revival].sort((one, other) => one.group - other.group) };
}

/** The shard's latest restart after losing its majority, according to the control group's configuration. */
export function revivalOf({ facts }: Configuration, group: GroupId): Revival | undefined {
  return facts?.revived?.find((revival) => revival.group === group);
}

function isSameList(one: readonly ReplicaId[], other: readonly ReplicaId[]): boolean {
  return one.length === other.length && one.every((replica, i) => replica === other[i]);
}

export function writeReplicas(writer: ByteWriter, replicas: readonly ReplicaId[]): void {
  writer.varint(replicas.length);
  for (const replica of replicas) writer.varint(replica);
}

/** @throws {DecodeError} */
export function readReplicas(reader: ByteReader): ReplicaId[] {
  const count = reader.varint();
  if (count > limits.maxReplicas) throw new DecodeError("configuration has too many replicas");
  return Array.from({ length: count }, () => reader.varint());
}

/**
 * The configurations in a log, in entry order. The newest takes effect as soon as its entry is appended, committed or
 * not, and is rolled back if that entry is truncated (thesis §4.1, rule R5).
 */
export class Configurations {
  /** Invariant: never empty; indexes increase. */
  private list: ConfigurationAt[];

  constructor(first: ConfigurationAt, later: readonly ConfigurationAt[]) {
    this.list = [first, ...later.filter(({ index }) => index > first.index)];
  }

  get current(): ConfigurationAt {
    return this.list.at(-1) ?? this.first;
  }

  /** The configuration in effect at `index`, which must not precede the start of the log. */
  at(index: number): Configuration {
    return this.standingAt(index).configuration;
  }

  /** Like {@link at}, but includes the index of the configuration's entry. */
  standingAt(index: number): ConfigurationAt {
    const { current } = this;
    return current.index <= index ? current : (this.list.findLast((each) => each.index <= index) ?? this.first);
  }

  /**
   * The committed configuration and all later ones, which may still be rolled back. A former member that appears in
   * none of them has left permanently.
   */
  since(commitIndex: number): readonly ConfigurationAt[] {
    const first = this.list.findLastIndex((each) => each.index <= commitIndex);
    return this.list.slice(Math.max(0, first));
  }

  /** Sets the initial configuration, unless a snapshot supplied one. */
  begin(configuration: Configuration): void {
    if (this.first.index === 0) this.list[0] = { index: 0, configuration };
  }

  append(index: number, configuration: Configuration): void {
    assert(index > this.current.index, "configuration index must increase");
    this.list.push({ index, configuration });
  }

  truncate(from: number): void {
    while (this.list.length > 1 && this.current.index >= from) this.list.pop();
  }

  /** Drops the configurations that are superseded as of `index`. */
  compactTo(index: number): void {
    const kept = this.list.findLastIndex((each) => each.index <= index);
    this.list.splice(0, Math.max(0, kept));
  }

  restart(index: number, configuration: Configuration): void {
    this.list = [{ index, configuration }];
  }

  private get first(): ConfigurationAt {
    const [first] = this.list;
    assert(first !== undefined, "log has no configuration");
    return first;
  }
}
