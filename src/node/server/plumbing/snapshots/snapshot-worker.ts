/**
 * The worker thread that builds snapshots, one at a time. It reads the previous snapshot, and either the log after it
 * or the state that the main thread has captured. The main thread pins those files until the build ends. This file is
 * the executable's second entry point, next to `main.ts`.
 */
import { getPriority, setPriority } from "node:os";
import { SnapshotBuild } from "../../../engine/snapshots/snapshot-build.ts";
import type { SnapshotFailure, SnapshotOrder } from "../../../engine/snapshots/snapshot-maker.ts";
import { readExtent } from "../../../io/disk/file-pages.ts";
import { DirectoryReads } from "../../../io/disk/directory-reads.ts";
import { SnapshotDirectory } from "../../../io/disk/snapshot-directory.ts";
import { SqliteCheckpoints } from "../../../io/sqlite/checkpoints.ts";
import { blockingCollector, GarbageLimit } from "../../../io/garbage-limit.ts";
import type { Snapshot } from "../../../../core/raft/types.ts";
import { ExcerptReader } from "../../../../core/wal/entry-source.ts";
import { type GroupKind, machineOf, openCheckpoints } from "../groups/group-kinds.ts";
import { platform } from "../../../io/platform.ts";

declare const self: Worker;

/** A message to the worker. */
export interface WorkerOrder {
  readonly order: SnapshotOrder;
  readonly kind: GroupKind;
  readonly logDirectory: string;
  readonly snapshotDirectory: string;
  /** The memory budget of the whole process. */
  readonly budgetBytes: number | undefined;
  /** Whether the build is urgent. It then runs at the main thread's priority, and does not pause. */
  readonly hurries: boolean;
}

/** The worker's reply, sent once per order. */
export interface WorkerAnswer {
  readonly failure: SnapshotFailure | undefined;
  readonly snapshot: Snapshot | undefined;
}

/** Lowers this thread's priority below the main loop's. Only Linux has per-thread niceness. */
const NICE = 10;

/**
 * A long build pauses after each stretch of work, because a low priority alone does not keep it from slowing the main
 * thread when both share a core.
 */
const WORK_MS = 12;
const REST_MS = 4;

/**
 * The lock table of the last build, so that the next one only applies the new entries. It is freed when the idle worker
 * exits. No such state is kept for a shard, because its checkpoints share their unchanged pages.
 */
let kept: { readonly of: string; readonly machine: ReturnType<typeof machineOf> } | undefined;

function identityOf(group: number, snapshot: Snapshot | undefined): string {
  return `${group} ${snapshot?.index} ${snapshot?.term} ${snapshot?.digest}`;
}

self.onmessage = ({ data }: MessageEvent<WorkerOrder>): void => {
  const { kind, logDirectory, snapshotDirectory, hurries } = data;
  // A node that was started with an even lower priority may not raise it.
  if (!hurries && platform.hasThreadPriorities && getPriority(0) < NICE) setPriority(0, NICE);
  const { group, base, captured } = data.order;
  const loaded = captured === undefined && kept?.of === identityOf(group, base) ? kept.machine : undefined;
  if (kind === "control") kept = undefined;
  const order = loaded === undefined ? data.order : { ...data.order, base: undefined };
  const machine = loaded ?? machineOf(kind, snapshotDirectory);
  const files = new SnapshotDirectory(snapshotDirectory);
  const checkpoints = openCheckpoints(new SqliteCheckpoints(snapshotDirectory, true));
  const reads = new DirectoryReads(logDirectory);
  const entries = new ExcerptReader(reads, order.excerpt, (name) => `${logDirectory}/${name}`);
  const pace = pacer(data);
  const deps = { machine, files, checkpoints, entries, readExtent, afterEntry: pace };
  const build = new SnapshotBuild(order, deps, (failure, snapshot) => {
    reads.close();
    if (kind === "control" && snapshot !== undefined) kept = { of: identityOf(group, snapshot), machine };
    else machine.close?.();
    checkpoints.close();
    const answer: WorkerAnswer = { failure, snapshot };
    void files.close().then(() => {
      self.postMessage(answer);
      // Free the garbage now, since the worker may be idle for a while.
      Bun.gc(true);
    });
  });
  while (build.step()) pace();
};

/** Returns a function to call between steps. After each `WORK_MS`, it collects garbage if needed, and pauses. */
function pacer({ budgetBytes, hurries }: WorkerOrder): () => void {
  const garbage = new GarbageLimit(blockingCollector, budgetBytes);
  let restAtMs = performance.now() + WORK_MS;
  return () => {
    if (performance.now() < restAtMs) return;
    garbage.check();
    if (!hurries) Bun.sleepSync(REST_MS);
    restAtMs = performance.now() + WORK_MS;
  };
}
