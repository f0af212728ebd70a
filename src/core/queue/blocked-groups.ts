import { limits } from "../kernel/limits.ts";
import type { Steps } from "../kernel/steps.ts";
import type { Queue } from "./queue.ts";
import type { Message } from "./records.ts";

/** The groups of a queue in which messages wait behind a first message that has been delivered and not acked. */
export interface BlockedGroups {
  readonly queue: string;
  readonly groups: number;
  /** The messages that wait in all these groups. */
  readonly waiting: number;
  /** The rest describes the group that has waited longest. */
  readonly group: string;
  /** The wall time at which its oldest waiting message was published. */
  readonly sinceMs: number;
  readonly head: Pick<Message, "number" | "state" | "attempt" | "reason">;
}

/** From this delivery on, a group's first message has failed repeatedly. */
const REPEATED_ATTEMPT = 3;

/** A queue whose groups are the keys of events can have millions of them (rule D10). */
export const GROUPS_PER_STEP = 10_000;

/**
 * A group counts if its first message has had three deliveries, or waits for a distant retry. A group whose first
 * message is being handled, or is soon tried again, makes progress, however long a busy queue has made it wait. The
 * queues may change between the steps.
 *
 * @param beforeMs only groups in which a message has waited since this wall time count
 * @param nowMs lease time
 */
export function* blockedGroupsOf(queues: readonly Queue[], beforeMs: number, nowMs: number): Steps<BlockedGroups[]> {
  const found: BlockedGroups[] = [];
  let examined = 0;
  for (const queue of queues) {
    let oldest: Omit<BlockedGroups, "groups" | "waiting"> | undefined;
    let groups = 0;
    let waiting = 0;
    // The iterator also visits the groups that arrive meanwhile, so a busy producer could keep it going.
    for (const { key: group, head, waiting: behind } of queue.groups.values().take(queue.groups.size)) {
      const sinceMs = behind.first?.publishedAtMs ?? Number.POSITIVE_INFINITY;
      if (head !== undefined && sinceMs <= beforeMs && isFailing(head, nowMs)) {
        groups += 1;
        waiting += behind.size;
        const { number, state, attempt, reason } = head;
        if (oldest === undefined || sinceMs < oldest.sinceMs)
          oldest = { queue: queue.key, group, sinceMs, head: { number, state, attempt, reason } };
      }
      if (++examined % GROUPS_PER_STEP === 0) yield;
    }
    if (oldest !== undefined) found.push({ ...oldest, groups, waiting });
  }
  return found;
}

function isFailing({ state, attempt, deadlineMs }: Message, nowMs: number): boolean {
  const isRetryDistant = state === "delayed" && deadlineMs - nowMs >= limits.stuckMs;
  return attempt >= (isRetryDistant ? 1 : REPEATED_ATTEMPT);
}
