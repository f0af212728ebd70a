// Maps each source queue to its target, and each job's id to its id in the target.
import type { JobJson } from "bullmq";
import { toNonNegativeInteger } from "../../../api/job-options/numbers.ts";
import { CopyJournal } from "./copy-journal.ts";
import type { List, Store, WholeJob } from "./store.ts";
import type { LeftJob } from "./types.ts";

export type Obstacle = Pick<LeftJob, "reason" | "message">;

/** The move of one queue. */
export class Route {
  moved = 0;
  schedulers = 0;
  running = 0;
  /** Whether an earlier call has begun this move. */
  wasInterrupted = false;
  /** The jobs that this call leaves in the source, by id, each with its reason. */
  readonly leftJobs = new Map<string, Obstacle>();
  readonly leftSchedulers = new Map<string, Obstacle>();
  /** The ids of jobs whose flows have begun to move, and which must therefore follow. */
  readonly owed = new Set<string>();
  readonly journal: CopyJournal;

  constructor(
    readonly from: Store,
    readonly to: Store,
    readonly idPrefix: string,
  ) {
    this.journal = new CopyJournal(from, to);
  }

  leftOf(list: List | "repeat"): ReadonlyMap<string, Obstacle> {
    return list === "repeat" ? this.leftSchedulers : this.leftJobs;
  }

  /** An auto-generated numeric id gets a prefix, because the target generates the same numbers for its own jobs. */
  newId(id: string): string {
    return /^[1-9]\d*$/.test(id) ? this.idPrefix + id : id;
  }
}

export interface Address {
  readonly route: Route;
  readonly id: string;
}

/**
 * Finds the route whose source queue owns the key `PREFIX:QUEUE:ID`. Both a prefix and an id may contain colons, so the
 * longest matching queue name wins.
 */
export function locate(routes: readonly Route[], key: string): Address | undefined {
  let found: Address | undefined;
  for (const route of routes) {
    const start = route.from.backend.toKey("");
    const id = key.slice(start.length);
    if (key.startsWith(start) && id.length < (found?.id.length ?? Infinity)) found = { route, id };
  }
  return found;
}

/** The keys of a job's parent and children. */
export function relativesOf({ json, children }: WholeJob): string[] {
  return [...(json.parentKey ? [json.parentKey] : []), ...children.map(({ key }) => key)];
}

/** Returns the job as the target queue will store it, with its own id and its relatives' keys translated. */
export function translate(routes: readonly Route[], route: Route, job: WholeJob): WholeJob {
  const newKey = (key: string): string => {
    const found = locate(routes, key);
    return found === undefined ? key : found.route.to.backend.toKey(found.route.newId(found.id));
  };
  const json: JobJson = {
    ...job.json,
    id: route.newId(job.json.id),
    timestamp: toNonNegativeInteger(job.json.timestamp),
  };
  const parent = locate(routes, json.parentKey ?? "");
  if (parent !== undefined) {
    const id = parent.route.newId(parent.id);
    const queue = parent.route.to.backend.qualifiedName;
    json.parentKey = `${queue}:${id}`;
    json.parent = { ...json.parent, id, queueKey: queue };
    if (json.opts.parent) json.opts = { ...json.opts, parent: { id, queue } };
  }
  const later = job.hold?.successor;
  return {
    ...job,
    json,
    children: job.children.map((child) => ({ ...child, key: newKey(child.key) })),
    hold: job.hold && { ...job.hold, successor: later && { ...later, id: route.newId(later.id) } },
  };
}
