import { JOB_STATES } from "../jobs/fields.ts";
import { limits } from "../kernel/limits.ts";
import { flag, list, oneOf, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import type { ShardState } from "./state.ts";

// Reports which queues use the most space in a shard.

const holder = struct({
  /** A job queue's name is `PREFIX:QUEUE`. */
  queue: string,
  kind: oneOf(["messages", "jobs"]),
  /** Includes a job queue's events. */
  bytes: varint,
  /**
   * The state that most of the queue's messages or jobs are in, or `events` if a job queue's events take the most
   * space.
   */
  mostly: oneOf(["live", "dead", "events", ...JOB_STATES]),
  /** Whether this is a job queue that has reached its size limit. */
  isFull: flag,
});
export type SpaceHolder = ValueOf<typeof holder>;
export const spaceHolders = list(holder, 0, limits.maxLargestQueues);

export function largestOf(holders: readonly SpaceHolder[]): SpaceHolder[] {
  return holders
    .filter(({ bytes }) => bytes > 0)
    .toSorted((a, b) => Number(b.isFull) - Number(a.isFull) || b.bytes - a.bytes)
    .slice(0, limits.maxLargestQueues);
}

/** The shard's largest message queues and job queues. Full job queues come first, and then the largest. */
export function largestQueues(state: ShardState): SpaceHolder[] {
  const { queues } = state.tables.queues;
  const { tables } = state.tables.jobs;
  const { jobBoundBytes } = state;
  const ofMessages = [...queues.values()].map(({ key, bytes, dead, messageCount }): SpaceHolder => {
    return {
      queue: key,
      kind: "messages",
      bytes,
      mostly: 2 * dead.size > messageCount ? "dead" : "live",
      isFull: false,
    };
  });
  const ofJobs = tables.queues.range({ scope: 0 }, { limit: Infinity }).map(({ id, head }): SpaceHolder => {
    const scope = head.serial;
    const [jobBytes, eventBytes] = [tables.jobs.bytesOf(scope), tables.events.bytesOf(scope)];
    const isFull = jobBoundBytes > 0 && jobBytes >= jobBoundBytes;
    const counts =
      isFull || jobBytes > eventBytes ? JOB_STATES.map((state) => tables.jobs.count({ scope, list: state })) : [];
    const mostly = JOB_STATES[counts.indexOf(Math.max(...counts))] ?? "events";
    return { queue: id, kind: "jobs", bytes: jobBytes + eventBytes, mostly, isFull };
  });
  return largestOf([...ofMessages, ...ofJobs]);
}
