import { unreachable } from "../../../core/kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError, readFlag } from "../../../core/kernel/bytes.ts";
import {
  readConfiguration,
  readReplicas,
  writeConfiguration,
  writeReplicas,
} from "../../../core/raft/configuration.ts";
import type { Configuration, Floor, GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { ShardReport } from "./shard-reports.ts";

/** A leader's report on its voters. */
export interface SyncReport {
  readonly group: GroupId;
  /** The term in which the sender leads. */
  readonly term: number;
  /** The connected voters that hold all committed entries, including the leader. */
  readonly inSync: readonly ReplicaId[];
}

/** Describes one node's copy of a leaderless group. The copy may be empty. */
export interface Remnant {
  readonly group: GroupId;
  /** The replica's current term. */
  readonly term: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The end of a log that the replica lost, or discarded when it left the group (rule D7). */
  readonly floor: Floor | undefined;
  /** The newest configuration in its log, committed or not. It has no voters if the node never had a replica. */
  readonly configuration: Configuration;
}

/** The outcome of an operation submitted by a node that is not a voter of the group. */
export interface RelayedOutcome {
  readonly sequence: number;
  /**
   * The result in the group's own encoding. Undefined if the operation was applied and waits in the state machine, like
   * a receive on an empty queue.
   */
  readonly result: Uint8Array | undefined;
}

/** The messages needed because a shard lives on only some nodes. */
export type ShardMessage =
  | ({ readonly type: "shardReport" } & ShardReport)
  | ({ readonly type: "inSync" } & SyncReport)
  | ({ readonly type: "remnant" } & Remnant)
  /** A node that is not a voter of the group asks the leader for the outcomes of the operations that it submits. */
  | { readonly type: "follow"; readonly group: GroupId; readonly ingress: number }
  | {
      readonly type: "outcomes";
      readonly group: GroupId;
      readonly ingress: number;
      readonly outcomes: readonly RelayedOutcome[];
    }
  /** A read-only query from a node that is not a voter of the group. */
  | { readonly type: "query"; readonly group: GroupId; readonly id: number; readonly query: Uint8Array }
  /** `answer` is undefined if the replica cannot answer now. */
  | { readonly type: "answer"; readonly group: GroupId; readonly id: number; readonly answer: Uint8Array | undefined };

/** Codes on the wire: append only, never renumber. They share one number space with those in `peer-messages.ts`. */
const SHARD_REPORT = 13;
const FOLLOW = 14;
const OUTCOMES = 15;
const QUERY = 16;
const ANSWER = 17;
const NO_ANSWER = 18;
const IN_SYNC = 19;
const REMNANT = 20;

export function writeShardMessage(writer: ByteWriter, message: ShardMessage): void {
  switch (message.type) {
    case "shardReport":
      writer.u8(SHARD_REPORT);
      writer.varint(message.group);
      writer.varint(message.term);
      writer.varint(message.index);
      writeConfiguration(writer, message.configuration);
      return;
    case "inSync":
      writer.u8(IN_SYNC);
      writer.varint(message.group);
      writer.varint(message.term);
      writeReplicas(writer, message.inSync);
      return;
    case "remnant":
      writer.u8(REMNANT);
      for (const value of [message.group, message.term, message.lastIndex, message.lastTerm]) writer.varint(value);
      writer.u8(message.floor === undefined ? 0 : 1);
      if (message.floor !== undefined)
        for (const value of [message.floor.index, message.floor.term]) writer.varint(value);
      writer.u8(message.configuration.voters.length === 0 ? 0 : 1);
      if (message.configuration.voters.length > 0) writeConfiguration(writer, message.configuration);
      return;
    case "follow":
      writer.u8(FOLLOW);
      writer.varint(message.group);
      writer.varint(message.ingress);
      return;
    case "outcomes":
      writer.u8(OUTCOMES);
      writer.varint(message.group);
      writer.varint(message.ingress);
      writer.varint(message.outcomes.length);
      for (const { sequence, result } of message.outcomes) {
        writer.varint(sequence);
        writer.u8(result === undefined ? 0 : 1);
        if (result !== undefined) writer.blob(result);
      }
      return;
    case "query":
      writer.u8(QUERY);
      writer.varint(message.group);
      writer.varint(message.id);
      writer.blob(message.query);
      return;
    case "answer":
      writer.u8(message.answer === undefined ? NO_ANSWER : ANSWER);
      writer.varint(message.group);
      writer.varint(message.id);
      if (message.answer !== undefined) writer.blob(message.answer);
      return;
    default:
      unreachable(message);
  }
}

/** Returns undefined if `type` is not a shard message. Payloads are views into the input. @throws {DecodeError} */
export function readShardMessage(type: number, reader: ByteReader): ShardMessage | undefined {
  switch (type) {
    case SHARD_REPORT: {
      const to = { group: reader.varint(), term: reader.varint(), index: reader.varint() };
      return { type: "shardReport", ...to, configuration: readConfiguration(reader) };
    }
    case IN_SYNC:
      return { type: "inSync", group: reader.varint(), term: reader.varint(), inSync: readReplicas(reader) };
    case REMNANT: {
      const group = reader.varint();
      const term = reader.varint();
      const lastIndex = reader.varint();
      const lastTerm = reader.varint();
      const floor = reader.u8() === 1 ? { index: reader.varint(), term: reader.varint() } : undefined;
      const configuration = reader.u8() === 1 ? readConfiguration(reader) : { voters: [], learners: [] };
      return { type: "remnant", group, term, lastIndex, lastTerm, floor, configuration };
    }
    case FOLLOW:
      return { type: "follow", group: reader.varint(), ingress: reader.varint() };
    case OUTCOMES: {
      const to = { group: reader.varint(), ingress: reader.varint() };
      return { type: "outcomes", ...to, outcomes: readOutcomes(reader) };
    }
    case QUERY:
      return { type: "query", group: reader.varint(), id: reader.varint(), query: reader.blob() };
    case ANSWER:
      return { type: "answer", group: reader.varint(), id: reader.varint(), answer: reader.blob() };
    case NO_ANSWER:
      return { type: "answer", group: reader.varint(), id: reader.varint(), answer: undefined };
    default:
      return undefined;
  }
}

function readOutcomes(reader: ByteReader): RelayedOutcome[] {
  const count = reader.varint();
  if (count > reader.remaining / 2) throw new DecodeError("count exceeds the remaining bytes");
  const outcomes: RelayedOutcome[] = [];
  for (let i = 0; i < count; i++) {
    const sequence = reader.varint();
    outcomes.push({ sequence, result: readFlag(reader) ? reader.blob() : undefined });
  }
  return outcomes;
}
