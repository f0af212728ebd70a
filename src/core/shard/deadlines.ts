import { Deadlines } from "../machine/deadlines.ts";
import type { QueueDue } from "../queue/state.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import type { RequestClient, ShardKey } from "./records.ts";

/** What has a deadline in the shard's heap. A tenant that keeps rows sorts them by their deadlines instead. */
export type Due = QueueDue | ShardKey | RequestClient;

/**
 * Orders equal deadlines of different kinds, because serials are unique only within a kind. These values enter the
 * state hash.
 */
const RANKS: Readonly<Record<Due["kind"], number>> = {
  message: 0,
  queue: 1,
  receiver: 2,
  dedupe: 3,
  key: 4,
  client: 5,
  subscription: 6,
};

/** Notes new, moved and expired deadlines in the state hash. */
export class ShardDeadlines extends Deadlines<Due> {
  constructor(private readonly transitions: Transitions) {
    super(isEarlier);
  }

  override schedule(item: Due, deadlineMs: number): boolean {
    const isChanged = super.schedule(item, deadlineMs);
    if (isChanged) this.transitions.note(changes.timer, RANKS[item.kind], item.serial, deadlineMs);
    return isChanged;
  }

  override popDue(nowMs: number): Due | undefined {
    const item = super.popDue(nowMs);
    if (item !== undefined) this.transitions.note(changes.due, RANKS[item.kind], item.serial);
    return item;
  }
}

function isEarlier(a: Due, b: Due): boolean {
  if (a.deadlineMs !== b.deadlineMs) return a.deadlineMs < b.deadlineMs;
  return a.kind === b.kind ? a.serial < b.serial : RANKS[a.kind] < RANKS[b.kind];
}
