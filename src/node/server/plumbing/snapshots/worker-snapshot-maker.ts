import type {
  CapturedState,
  SnapshotFailure,
  SnapshotMade,
  SnapshotMaker,
  SnapshotOrder,
} from "../../../engine/snapshots/snapshot-maker.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { GroupId } from "../../../../core/raft/types.ts";
import type { SnapshotFiles } from "../../../../core/wal/snapshot-files.ts";
import { snapshotFileKind } from "../../../../core/wal/snapshot-header.ts";
import { type GroupKind, kindOf } from "../groups/group-kinds.ts";
import type { WorkerAnswer, WorkerOrder } from "./snapshot-worker.ts";

/** The worker script's path relative to the built main file. Undefined when running from source. */
declare const MUFAKAT_WORKER: string | undefined;

const WORKER = new URL(typeof MUFAKAT_WORKER === "string" ? MUFAKAT_WORKER : "./snapshot-worker.ts", import.meta.url);

export interface WorkerMakerDependencies {
  readonly logDirectory: string;
  readonly snapshotDirectory: string;
  /** The files of `snapshotDirectory`, for cleaning up after a crashed worker. */
  readonly files: Pick<SnapshotFiles, "list" | "remove">;
  /** Selects the worker's state machine. Defaults to the standard kind for each group number. */
  readonly kindOf?: (group: GroupId) => GroupKind;
  /** The node's memory budget. With a small one, the worker collects its garbage sooner. */
  readonly budgetBytes?: number | undefined;
  /** Defaults to ten minutes. */
  readonly deadlineMs?: number;
}

/** A worker thread, busy or idle. */
interface Maker {
  readonly worker: Worker;
  /** Resolves when the thread has exited. */
  readonly gone: Promise<void>;
  hasLowPriority: boolean;
  /** Completes the current order. Undefined while idle. */
  end: ((answer: WorkerAnswer) => void) | undefined;
}

const DEADLINE_MS = 600_000;
/** How long an idle worker is kept. Under load the next order arrives sooner. */
const IDLE_MS = 60_000;
/** A worker that has loaded more than this is terminated after its build, because only that frees its memory. */
const MAX_KEPT_BYTES = 32 * 1024 * 1024;

/**
 * Builds snapshots in a worker thread. The thread is reused, because a new one must JIT-compile the state machine,
 * which takes several times the CPU of a snapshot and competes with the main loop.
 */
export class WorkerSnapshotMaker implements SnapshotMaker {
  private maker: Maker | undefined;
  private retiring: ReturnType<typeof setTimeout> | undefined;
  private closed = false;

  constructor(private readonly deps: WorkerMakerDependencies) {}

  make(order: SnapshotOrder, done: SnapshotMade): void {
    assert(this.maker?.end === undefined && !this.closed, "one snapshot is made at a time");
    const { logDirectory, snapshotDirectory, budgetBytes, deadlineMs = DEADLINE_MS } = this.deps;
    const kind = (this.deps.kindOf ?? kindOf)(order.group);
    clearTimeout(this.retiring);
    // At a low priority, the build of a large captured state falls behind under load. A restart would then have to
    // replay all the entries since the last finished snapshot.
    const isLargeCapture = order.captured !== undefined && (order.base?.totalBytes ?? 0) > MAX_KEPT_BYTES;
    // On a nearly full disk, snapshots must free the log as fast as draining the queues adds to it.
    const hurries = isLargeCapture || order.isUrgent === true || (order.wantedBytes ?? 0) > 0;
    // A thread that has lowered its priority may not raise it again.
    if (hurries && this.maker?.hasLowPriority === true) this.shrink();
    const maker = (this.maker ??= this.start());
    maker.hasLowPriority = !hurries;
    const timer = setTimeout(() => maker.end?.(died(`timed out after ${deadlineMs} ms`)), deadlineMs);
    timer.unref();
    const loadedBytes = order.captured && bytesInMemory(order.captured);
    maker.end = ({ failure, snapshot }) => {
      clearTimeout(timer);
      maker.end = undefined;
      if (snapshot === undefined || (loadedBytes ?? snapshot.totalBytes) > MAX_KEPT_BYTES) this.retire(maker);
      else this.retiring = setTimeout(() => this.retire(maker), IDLE_MS).unref();
      if (this.closed) return;
      if (failure?.reason === "died") this.sweep();
      done(failure, snapshot);
    };
    const told: WorkerOrder = { order, kind, logDirectory, snapshotDirectory, budgetBytes, hurries };
    // Transfer the captured blocks instead of copying them. Each has its own buffer, which the main thread does not
    // read again.
    const blocks = order.captured?.pieces.filter((piece) => piece instanceof Uint8Array) ?? [];
    maker.worker.postMessage(
      told,
      blocks.map(({ buffer }) => buffer as ArrayBuffer),
    );
  }

  shrink(): void {
    if (this.maker !== undefined && this.maker.end === undefined) this.retire(this.maker);
  }

  private start(): Maker {
    const { promise: gone, resolve } = Promise.withResolvers<void>();
    const worker = new Worker(WORKER);
    const maker: Maker = { worker, gone, hasLowPriority: false, end: undefined };
    worker.addEventListener("message", ({ data }: MessageEvent<WorkerAnswer>) => maker.end?.(data));
    worker.addEventListener("error", ({ message }) => maker.end?.(died(message)));
    worker.addEventListener("close", () => {
      resolve();
      maker.end?.(died("the worker thread exited"));
      this.retire(maker);
    });
    return maker;
  }

  private retire(maker: Maker): void {
    if (this.maker !== maker) return;
    this.maker = undefined;
    maker.worker.terminate();
  }

  /** Stops the worker and suppresses its callback. Resolves when no thread uses the directories any more. */
  async close(): Promise<void> {
    this.closed = true;
    clearTimeout(this.retiring);
    const { maker } = this;
    if (maker === undefined) return;
    maker.worker.terminate();
    await maker.gone;
  }

  private sweep(): void {
    const { files } = this.deps;
    for (const name of files.list()) if (snapshotFileKind(name) === "tmp") files.remove(name, () => {});
  }
}

/**
 * The bytes that the worker must hold for a captured state. Pages on disk do not count: it reads them one at a time.
 */
function bytesInMemory({ pieces }: CapturedState): number {
  let bytes = 0;
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) bytes += piece.length;
    else if (typeof piece !== "number" && piece.source instanceof Uint8Array) bytes += piece.source.length;
  }
  return bytes;
}

function died(message: string): WorkerAnswer {
  const failure: SnapshotFailure = { reason: "died", message };
  return { failure, snapshot: undefined };
}
