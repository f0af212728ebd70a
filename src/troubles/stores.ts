import type { Output } from "../library/client/operations.ts";
import { plural } from "../api/text/figures.ts";
import { sentences, type Trouble } from "./trouble.ts";

export type Store = Output<"stores.names">["stores"][number];

const NOUNS = { queue: "queue", topic: "topic", jobs: "job queue" } as const;

/** Effects that merely wait are no trouble, because every effect for another shard does so briefly. */
export function storeTroubles(store: Store & Partial<Output<"stores.stats">>): Trouble[] {
  const { store: name, blocked_effects: blocked, targets = [] } = store;
  if (blocked === 0) return [];
  const [first, ...others] = targets.filter((each) => each.blocked_by !== undefined);
  const where =
    first === undefined
      ? "targets that are full or unreachable"
      : `${NOUNS[first.kind]} ${first.target}${others.length > 0 ? ` and ${plural(others.length, "other target")}` : ""}`;
  // The advice names the cause before its colon, and goes on with remedies for a publisher.
  const cause = first?.advice?.replace(/:.*/s, ".");
  const detail = sentences(`The store holds ${plural(blocked, "effect")} for ${where}.`, cause);
  return [{ kind: "blocked_effects", subsystem: "stores", name, weight: blocked, detail }];
}
