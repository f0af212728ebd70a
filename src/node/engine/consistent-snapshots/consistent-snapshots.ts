import { assert, unreachable } from "../../../core/kernel/assert.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import type { GroupDependencies } from "../consensus/group-dependencies.ts";
import type { SnapshotMade } from "../snapshots/snapshot-maker.ts";
import type { ConsistentSnapshotMessage } from "./messages.ts";
import type { ConsistentSnapshotDependencies } from "./dependencies.ts";
import { ConsistentSnapshot, type ConsistentSnapshotDone, type SnapshotGroup } from "./consistent-snapshot.ts";
import { GroupPauses } from "./group-pauses.ts";
import { KeptSnapshots } from "./kept-snapshots.ts";

type EngineAccess = Pick<GroupDependencies, "self" | "isConnected" | "send" | "wake"> &
  Pick<ConsistentSnapshotDependencies, "group">;

/** The handle that a backup holds on the consistent snapshot that it has started. */
export interface OpenConsistentSnapshot {
  readonly id: number;
  /** Releases the consistent snapshot's pauses and snapshots on all nodes. */
  end(): void;
}

/**
 * A node's part in *consistent snapshots*, which give a backup one snapshot of each group, all of the same moment
 * (rule M3). A node has up to three roles: it coordinates its own backup ({@link ConsistentSnapshot}), pauses the
 * groups that it leads for any node's backup ({@link GroupPauses}), and keeps the resulting snapshots
 * ({@link KeptSnapshots}). docs/internals/backups.md describes the protocol.
 */
export class ConsistentSnapshots {
  private readonly deps: ConsistentSnapshotDependencies;
  private readonly kept: KeptSnapshots;
  private readonly pauses: GroupPauses;
  private own: ConsistentSnapshot | undefined;
  /** The messages that this node has sent to itself. */
  private readonly looped: ConsistentSnapshotMessage[] = [];

  constructor(
    private readonly engine: EngineAccess,
    store: Pick<SnapshotStore, "pin">,
  ) {
    const { self } = engine;
    const reaches = (node: ReplicaId): boolean => node === self || engine.isConnected(node);
    this.deps = {
      self,
      group: (group) => engine.group(group),
      reaches,
      send: (to, snapshotId, group, step) => {
        const message: ConsistentSnapshotMessage = { type: "consistentSnapshot", snapshotId, group, ...step };
        if (to === self) this.looped.push(message);
        else if (reaches(to)) engine.send(to, message);
      },
    };
    this.kept = new KeptSnapshots(store);
    this.pauses = new GroupPauses(this.deps, this.kept);
  }

  /** Whether a pause or a confirmation may time out, so that ticks must be frequent. */
  get isBusy(): boolean {
    return this.pauses.isBusy || this.own?.isBusy === true;
  }

  /**
   * Starts a consistent snapshot, and ends this node's previous one. Calls `done` in a later turn, unless `end` is
   * called first.
   */
  start(groups: readonly SnapshotGroup[], pauseMs: number, done: ConsistentSnapshotDone): OpenConsistentSnapshot {
    const control = this.engine.group(0);
    assert(control !== undefined, "a node hosts the control group");
    this.own?.end();
    // Ids start from a random number that is unique to this process, so that messages about a backup of another node or
    // of an earlier process match none of them.
    const id = (this.own?.id ?? Math.floor(control.ingress.identity / 2)) + 1;
    const attempt = new ConsistentSnapshot(id, groups, pauseMs, this.deps, this.kept, done);
    this.own = attempt;
    this.engine.wake();
    const end = (): void => {
      attempt.end();
      this.engine.wake();
    };
    return { id, end };
  }

  /**
   * Provides the snapshot that this node keeps for a consistent snapshot. Calls `done` once; the snapshot is pinned
   * during the call.
   */
  snapshot(snapshotId: number, group: GroupId, done: SnapshotMade): void {
    this.kept.snapshot(snapshotId, group, done);
    this.engine.wake();
  }

  receive(peer: ReplicaId, message: ConsistentSnapshotMessage, nowMs: number): void {
    switch (message.step) {
      case "pause":
        return this.pauses.pause(peer, message, nowMs);
      case "resume":
        return this.pauses.resume(message, nowMs);
      case "keep":
        return this.kept.keep(message.snapshotId, message.group, nowMs);
      case "drop":
        this.pauses.drop(message);
        return this.kept.drop(message.snapshotId, message.group);
      case "paused":
      case "confirmed":
      case "refused":
        if (this.own?.isBusy === true) this.own.heard(peer, message, nowMs);
        return;
      default:
        unreachable(message);
    }
  }

  /**
   * Call before the groups propose. Renewals that a pause has held back then enter the log before the next time entry,
   * which could expire their leases.
   */
  turn(nowMs: number): void {
    if (this.isBusy || this.own !== undefined) this.advance(nowMs);
    this.kept.sweep(nowMs);
  }

  private advance(nowMs: number): void {
    do {
      for (const message of this.looped.splice(0)) this.receive(this.engine.self, message, nowMs);
      this.pauses.turn(nowMs);
      this.own?.turn(nowMs);
    } while (this.looped.length > 0);
  }
}
