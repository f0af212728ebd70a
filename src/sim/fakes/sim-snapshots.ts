import type { SnapshotMade, SnapshotMaker, SnapshotOrder } from "../../node/engine/snapshots/snapshot-maker.ts";
import { takePart } from "../../node/engine/snapshots/restore-newest.ts";
import { SnapshotBuild } from "../../node/engine/snapshots/snapshot-build.ts";
import type { StateMachine } from "../../node/engine/consensus/state-machine.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { GroupId } from "../../core/raft/types.ts";
import type { Checkpoints } from "../../core/wal/checkpoints.ts";
import { ExcerptReader } from "../../core/wal/entry-source.ts";
import { contentOf } from "../../core/wal/snapshot-content.ts";
import type { SnapshotFiles } from "../../core/wal/snapshot-files.ts";
import type { Volume } from "../../core/wal/volume.ts";

export interface SimMakerOptions {
  readonly files: SnapshotFiles;
  /** Opens a separate handle, as the worker thread does. */
  readonly checkpoints: () => Checkpoints;
  readonly volume: Pick<Volume, "read">;
  readonly random: Prng;
  /** Creates an empty state machine for the group. */
  readonly machine: (group: GroupId) => SnapshotMachine;
  /** Schedules `work` in the node's current process. */
  readonly later: (delayMs: number, work: () => void) => void;
}

export interface SnapshotMachine {
  readonly machine: StateMachine<unknown>;
  /** Called once the snapshot is durable. */
  readonly made: () => void;
}

/** The maximum virtual time between two steps of building a snapshot. */
const STEP_MS = 4;

/** Stands in for the snapshot worker thread. Runs between turns and dies with the process. */
export class SimSnapshotMaker implements SnapshotMaker {
  constructor(private readonly options: SimMakerOptions) {}

  make(order: SnapshotOrder, done: SnapshotMade): void {
    const { files, volume } = this.options;
    const { machine, made } = this.options.machine(order.group);
    const checkpoints = this.options.checkpoints();
    const entries = new ExcerptReader(volume, order.excerpt);
    const deps = { machine, files, checkpoints, entries, afterEntry: (): void => {} };
    const build = new SnapshotBuild(order, deps, (failure, snapshot) => {
      // A snapshot built from captured state was decoded without its pages, so the machine is incomplete. Restore it
      // from the written snapshot, so that the check sees the whole state.
      if (snapshot !== undefined && order.captured !== undefined) {
        const content = contentOf({ files, checkpoints }, order.group, snapshot, order.target?.database);
        const restoration = machine.restore(content.pages);
        for (const part of content.parts()) takePart(restoration, part);
        restoration.finish();
      }
      if (snapshot !== undefined) made();
      // A message from another thread arrives between turns.
      this.options.later(0, () => done(failure, snapshot));
    });
    this.proceed(build);
  }

  private proceed(build: SnapshotBuild): void {
    const { later, random } = this.options;
    later(STEP_MS * random.next(), () => {
      if (build.step()) this.proceed(build);
    });
  }
}
