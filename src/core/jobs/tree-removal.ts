import { assert } from "../kernel/assert.ts";
import type { CommandOf } from "./commands.ts";
import type { JobKey } from "./fields.ts";
import { isSame, keyOfLink, linkId, locate, type Located, unlink } from "./flows.ts";
import { isLocked, update } from "./moves.ts";
import { type Queue, Queues } from "./queue.ts";
import type { TaskOf } from "./records.ts";
import { type Link, releaseOrphaned, remove, removalFault, removeOne } from "./remove.ts";
import { type JobResult, refuse } from "./results.ts";
import type { JobTable } from "./table.ts";

// Removes a job's descendants, children before their parent (rule J5). One step walks a bounded number of jobs, and
// stores a *bookmark* at the job where it stopped. The next step resumes there, and needs no saved stack because each
// job names its parent.

type Bookmark = TaskOf<"removal">;

/** A job whose children the walk is reading. */
interface Visit {
  readonly at: Located;
  readonly depth: number;
  /** Earlier steps have already visited the links with a lower sequence. */
  readonly minSequence: number;
  /**
   * The id of the link to the child from which the walk returned to this job, so that the child is not visited again.
   */
  readonly passed?: string;
  offset: number;
}

/** Why a job fails if its removal has deleted some of its children, and has then met one that is running. */
const PARTLY_REMOVED = "a removal has deleted some of its children";

/** Like `remove` of a tree. If that takes several steps, no job can run without the children that it has lost. */
export function removeTreeSafely(root: Located): JobResult {
  return step(root, true, root.queue.limits.maxJobStepGapMs, true);
}

export function removeTree(queue: Queue, command: CommandOf<"remove">): JobResult {
  const job = queue.table.rules.runsMaintenance && command.what !== "job" ? queue.job(command.id) : undefined;
  if (job === undefined) return remove(queue, command);
  return step({ queue, job }, command.what === "tree", queue.limits.maxJobStepGapMs);
}

/**
 * Continues a removal whose sender has stopped repeating the command. Otherwise the bookmarked job could stay in
 * `waiting-children` with no children left.
 */
export function resumeRemoval(table: JobTable, id: string, bookmark: Bookmark): void {
  const queues = new Queues(table, bookmark.prefix, table.deps.nowMs);
  const queue = queues.open(bookmark.root.queue);
  const root = locate(queue, bookmark.root);
  if (root !== undefined && bookmarkId(root, bookmark.isWhole) === id) {
    step(root, bookmark.isWhole, 0, root.job.head.deferredFailure === PARTLY_REMOVED);
  } else {
    table.tables.tasks.delete(0, id);
    releaseOrphaned(findBookmarked(queue, bookmark));
  }
  queues.save();
}

/** @param waitMs how long the shard waits for the sender's next step before it continues by itself */
function step(root: Located, isWhole: boolean, waitMs: number, failsSurvivors = false): JobResult {
  const { queue, job } = root;
  const id = bookmarkId(root, isWhole);
  const bookmark = queue.table.task("removal", id);
  if (bookmark !== undefined) queue.tables.tasks.delete(0, id);
  const walk = new Walk(root, isWhole);
  const stop = (isWhole ? removalFault(queue, job) : undefined) ?? walk.run(bookmark);
  if (typeof stop === "string") {
    releaseOrphaned(findBookmarked(queue, bookmark));
    return refuse(stop);
  }

  const serial = stop?.at.job.head.serial;
  for (const { parent, child, isOwn } of walk.links) {
    // Unlink first. Otherwise removing the last child of the job where the walk stopped would let that job run before
    // the next step.
    if (parent.job.head.serial === serial) unlink(parent, child);
    if (isOwn) removeOne(queue, child);
    unlink(parent, child);
  }
  if (stop !== undefined) {
    const { at, depth, minSequence } = stop;
    const place = { at: toKey(at), serial: at.job.head.serial, depth, minSequence };
    queue.table.scheduleTask(
      id,
      { type: "removal", prefix: queue.siblings.prefix, root: toKey(root), isWhole, ...place },
      waitMs,
    );
    if (failsSurvivors) markPartlyRemoved(queue, toKey(at), depth);
  } else if (isWhole) removeOne(queue, toKey(root));
  if (bookmark?.serial !== serial) releaseOrphaned(findBookmarked(queue, bookmark));
  return { type: "ids", ids: [], more: stop !== undefined };
}

/** Marks a job and its ancestors up to the root, which is `depth` levels above it. */
function markPartlyRemoved(queue: Queue, key: JobKey, depth: number): void {
  let found = locate(queue, key);
  // An earlier step has marked all jobs above a marked one.
  for (let left = depth; found && left >= 0 && found.job.head.deferredFailure !== PARTLY_REMOVED; left--) {
    const { parent } = found.job.head;
    update(found.queue, found.job, { deferredFailure: PARTLY_REMOVED });
    found = locate(queue, parent);
  }
}

function bookmarkId({ job }: Located, isWhole: boolean): string {
  return `${isWhole ? "tree" : "unprocessed"}:${job.head.serial}`;
}

function findBookmarked(queue: Queue, bookmark: Bookmark | undefined): Located | undefined {
  const found = locate(queue, bookmark?.at);
  return found?.job.head.serial === bookmark?.serial ? found : undefined;
}

function toKey({ queue, job }: Located): JobKey {
  return { queue: queue.name, id: job.id };
}

/**
 * Lists what one step will remove, without changing anything. If it finds a locked job in a tree that fits in one step,
 * the removal is thus refused before any job is deleted.
 */
class Walk {
  readonly links: Link[] = [];

  /** @param isWhole if false, reads only unprocessed children, and skips the locked and the failed ones */
  constructor(
    private readonly root: Located,
    private readonly isWhole: boolean,
  ) {}

  /** @returns where the next step begins, or undefined if the walk has ended */
  run(bookmark: Bookmark | undefined): Visit | "locked" | undefined {
    const { root, isWhole, links } = this;
    const { table, tables } = root.queue;
    // The unprocessed children come last, so a parent cannot start while the walk is among its other children.
    const list = isWhole ? undefined : "unprocessed";
    const ancestors: Visit[] = [];
    let visit = this.resume(bookmark) ?? this.start();
    for (const isSpent = table.budget(); ;) {
      const { at, minSequence } = visit;
      assert(this.isRoot(at) === (visit.depth === 0), "a walk must be at depth 0 exactly at its root");
      const [row] = tables.children.range(
        { scope: at.job.head.serial, list, minSequence },
        { offset: visit.offset++, limit: 1 },
      );
      if (row === undefined && this.isRoot(at)) return undefined;
      // Removing a whole tree deletes every visited link, so the next step starts at the first remaining one.
      if (isSpent()) return { ...visit, minSequence: isWhole ? 0 : (row?.sequence ?? tables.children.sequence + 1) };
      if (row === undefined) {
        const above = ancestors.pop() ?? this.ascend(visit);
        if (above === undefined) return this.start();
        links.push({ parent: above.at, child: toKey(at), isOwn: true });
        visit = above;
      } else if (row.id !== visit.passed) {
        const child = keyOfLink(row.id);
        const found = locate(root.queue, child);
        if (found === undefined) table.work += 1;
        if (found === undefined || this.isRoot(found) || !isSame(found.job.head.parent, toKey(at))) {
          links.push({ parent: at, child, isOwn: false });
        } else if (this.mayEnter(found)) {
          ancestors.push(visit);
          visit = { at: found, depth: visit.depth + 1, minSequence: 0, offset: 0 };
        } else if (isWhole) return "locked";
      }
    }
  }

  /** The walk also restarts at the root if the tree has changed so that its bookmark is no longer valid. */
  private start(): Visit {
    return { at: this.root, depth: 0, minSequence: 0, offset: 0 };
  }

  private resume(bookmark: Bookmark | undefined): Visit | undefined {
    const at = findBookmarked(this.root.queue, bookmark);
    if (bookmark === undefined || at === undefined || !this.mayEnter(at)) return undefined;
    const { depth, minSequence } = bookmark;
    // Between two steps, a client can create a cycle of parents, which the walk would descend without end.
    return depth > at.queue.tables.jobs.size ? undefined : { at, depth, minSequence, offset: 0 };
  }

  private ascend({ at, depth }: Visit): Visit | undefined {
    const parent = locate(at.queue, at.job.head.parent);
    if (parent === undefined || !this.mayEnter(parent) || this.isRoot(parent) !== (depth === 1)) return undefined;
    const link = at.queue.tables.children.get(parent.job.head.serial, linkId(toKey(at)));
    if (link === undefined || (!this.isWhole && link.list !== "unprocessed")) return undefined;
    return { at: parent, depth: depth - 1, minSequence: this.isWhole ? 0 : link.sequence, passed: link.id, offset: 0 };
  }

  private mayEnter(found: Located): boolean {
    const { queue, job } = found;
    return this.isRoot(found) || (!isLocked(queue, job) && (this.isWhole || job.list !== "failed"));
  }

  private isRoot({ job }: Located): boolean {
    return job.head.serial === this.root.job.head.serial;
  }
}
