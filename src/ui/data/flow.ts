/** Reads the tree of a job's flow. */
import { unlessGone } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { HISTORY_READ } from "./feed.ts";
import type { Job } from "./items/jobs.ts";
import { isGranted } from "./rights.ts";
import type { View } from "./live.ts";

/** Unfinished and failed children come first, because they block their parent. */
const CHILD_KINDS = ["failed", "unprocessed", "ignored", "processed"] as const;
export const FIRST_CHILDREN = 10;
const SMALL_FLOW_JOBS = 10;
/** The most jobs of a flow that one read fetches. */
export const MAX_FLOW_JOBS = 500;

export interface JobKey {
  readonly queue: string;
  readonly id: string;
}

export interface FlowNode extends JobKey {
  /** The job, or `gone` if it has been removed, or `hidden` if the token may not see its queue. */
  readonly job: Pick<Job, "name" | "state" | "reason" | "parent"> | "gone" | "hidden";
  readonly children: readonly FlowNode[];
  /** The number of children that are not listed. */
  readonly omitted: number;
}

export function keyText({ queue, id }: JobKey): string {
  return JSON.stringify([queue, id]);
}

/** @param shown how many children to list for each job that the user has expanded, keyed by {@link keyText} */
export async function readFlow(
  caller: Caller,
  token: View["token"],
  current: JobKey,
  shown: Readonly<Record<string, number>>,
): Promise<FlowNode> {
  const jobs = new Map<string, Promise<FlowNode["job"]>>();
  const jobOf = (key: JobKey): Promise<FlowNode["job"]> => {
    const job = jobs.get(keyText(key)) ?? readJob(caller, token, key);
    jobs.set(keyText(key), job);
    return job;
  };
  /** Maps each ancestor to its child on the path to the current job. That path is always listed. */
  const path = new Map<string, JobKey>();
  let root = current;
  for (let job = await jobOf(root); typeof job !== "string" && job.parent !== undefined; job = await jobOf(root)) {
    if (path.has(keyText(job.parent)) || path.size >= MAX_FLOW_JOBS) break;
    path.set(keyText(job.parent), root);
    root = job.parent;
  }
  let budget = MAX_FLOW_JOBS;
  const visited = new Set<string>();
  const visit = async (key: JobKey): Promise<FlowNode> => {
    const text = keyText(key);
    visited.add(text);
    const job = await jobOf(key);
    const onPath = path.get(text);
    // In a large flow, the branches off the current job's path stay collapsed until the user expands them.
    const isOpen = onPath !== undefined || text === keyText(current) || visited.size <= SMALL_FLOW_JOBS;
    const wanted = shown[text] ?? (isOpen ? FIRST_CHILDREN : 0);
    const found = typeof job === "string" ? { keys: [], total: 0 } : await readChildren(caller, key, wanted);
    const keys = found.keys.slice(0, Math.max(0, budget)).filter((child) => !visited.has(keyText(child)));
    budget -= keys.length;
    if (onPath && !keys.some((child) => keyText(child) === keyText(onPath)) && !visited.has(keyText(onPath)))
      keys.push(onPath);
    const children = await Promise.all(keys.map(visit));
    return { queue: key.queue, id: key.id, job, children, omitted: Math.max(0, found.total - children.length) };
  };
  return visit(root);
}

async function readJob(caller: Caller, token: View["token"], { queue, id }: JobKey): Promise<FlowNode["job"]> {
  if (!isGranted(token, "jobs", queue)) return "hidden";
  const job = await caller.call("jobs.get", { queue, id }, HISTORY_READ).catch(unlessGone);
  return job === undefined || "removed" in job ? "gone" : job;
}

async function readChildren(
  caller: Caller,
  { queue, id }: JobKey,
  wanted: number,
): Promise<{ keys: JobKey[]; total: number }> {
  const limit = Math.max(1, Math.min(wanted, MAX_FLOW_JOBS));
  const pages = await Promise.all(
    CHILD_KINDS.map((kind) => caller.call("jobs.children", { queue, id, kind, limit }, HISTORY_READ).catch(unlessGone)),
  );
  return {
    keys: pages.flatMap((page) => page?.children ?? []).slice(0, wanted),
    total: pages.reduce((sum, page) => sum + (page?.total ?? 0), 0),
  };
}
