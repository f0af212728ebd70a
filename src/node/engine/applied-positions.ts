/**
 * Detects a data directory that went back in time, such as a disk that was reverted to a snapshot (rule M5).
 *
 * Each second, a node tells its peers the last entry that it has applied in each group. Such an entry is committed and
 * on the node's disk, so its log can never legitimately end before that entry again. The peers keep the latest report
 * in memory, and return it in every handshake. The node compares it with its logs before it exchanges any frame.
 */
import { type ByteReader, type ByteWriter, demand } from "../../core/kernel/bytes.ts";
import { RevertedError } from "../../core/raft/reverted-error.ts";
import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import type { AnyGroup } from "./consensus/group-host.ts";

export interface LogPosition {
  readonly group: GroupId;
  readonly index: number;
  readonly term: number;
}

export class AppliedPositions {
  private readonly peers = new Map<ReplicaId, readonly LogPosition[]>();

  constructor(private readonly groups: ReadonlyMap<GroupId, AnyGroup>) {}

  /** The last entry that this node has applied in each group, as it reports them to its peers. */
  applied(): LogPosition[] {
    return [...this.groups.values()].map(({ group, raft: { log } }) => {
      const index = Math.min(log.appliedIndex, log.durableIndex);
      return { group, index, term: log.term(index) ?? 0 };
    });
  }

  heard(peer: ReplicaId, positions: readonly LogPosition[]): void {
    this.peers.set(peer, positions);
  }

  /**
   * Call only when the peer has left the cluster, and not on a disconnect: the peer needs its report after a restart.
   */
  forget(peer: ReplicaId): void {
    this.peers.delete(peer);
  }

  recordOf(peer: ReplicaId): readonly LogPosition[] {
    return this.peers.get(peer) ?? [];
  }

  /**
   * Compares this node's logs with what it has reported earlier.
   *
   * @param record this node's last report, as a peer remembers it
   * @returns an error if a log no longer reaches its reported entry, which proves that this node has lost entries
   */
  check(record: readonly LogPosition[]): RevertedError | undefined {
    for (const { group, index, term } of record) {
      const raft = this.groups.get(group)?.raft;
      if (raft?.reaches(index, term) === false) return new RevertedError(group, index, raft.log.lastIndex);
    }
    return undefined;
  }
}

export function writePositions(writer: ByteWriter, positions: readonly LogPosition[]): void {
  writer.varint(positions.length);
  for (const { group, index, term } of positions) for (const value of [group, index, term]) writer.varint(value);
}

/** @throws {DecodeError} */
export function readPositions(reader: ByteReader): LogPosition[] {
  const length = reader.varint();
  demand(3 * length <= reader.remaining, "count exceeds the remaining bytes");
  return Array.from({ length }, () => ({ group: reader.varint(), index: reader.varint(), term: reader.varint() }));
}
