/** The target's side of effects (rule S4). */
import { payloadBytes } from "../jobs/add.ts";
import { execute } from "../jobs/execute.ts";
import { publishAdmitted } from "../queue/publish.ts";
import { appendUniqueEvents } from "../topics/publish.ts";
import type { Effect } from "./fields.ts";
import type { NumberedEffect } from "./outbox.ts";
import type { StoreHost } from "./table.ts";

/** A refusal that ends by itself within moments: the shard must first finish adding a large flow (rule J9). */
export const BUSY = "busy";

export interface EffectDelivery {
  /** The Raft group of the store's shard, and the slot of its lane. */
  readonly source: number;
  readonly slot: number;
  readonly target: string;
  readonly wallMs: number;
  readonly effects: readonly NumberedEffect[];
}

/**
 * Lets a lane's effects enter their target, in order. It skips those that have entered already, and stops at the first
 * that the target refuses.
 *
 * @returns the position of the last effect that has entered, and the limit that refused the next
 */
export function receiveEffects(
  shard: StoreHost,
  { source, slot, target, wallMs, effects }: EffectDelivery,
): { mark: number; blockedBy: string | undefined } {
  const { marks } = shard.tables.stores.tables;
  const id = `${source}:${slot}`;
  const known = marks.get(0, id)?.head ?? 0;
  let mark = known;
  let blockedBy: string | undefined;
  for (const { position, effect } of effects) {
    if (position <= mark) continue;
    blockedBy = enter(shard, target, effect, wallMs, effects.length);
    if (blockedBy !== undefined) break;
    mark = position;
  }
  if (mark > known) marks.set(0, id, "all", 0, mark);
  return { mark, blockedBy };
}

/**
 * Adds one effect to its target in this shard. A delay starts now.
 *
 * @param batchLength the number of effects that share the log entry
 * @returns the limit that refuses it, if any
 */
export function enter(
  { tables }: StoreHost,
  target: string,
  effect: Effect,
  wallMs: number,
  batchLength: number,
): string | undefined {
  switch (effect.type) {
    case "queue":
      return publishAdmitted(tables.queues, target, effect.message, batchLength, wallMs);
    case "topic": {
      const appended = appendUniqueEvents(tables.topics, target, [effect.event], wallMs);
      return typeof appended === "string" ? appended : undefined;
    }
    case "jobs": {
      const jobs = [{ ...effect.job, timestamp: wallMs }];
      const result = execute(tables.jobs, effect.prefix, { type: "add", wallMs, jobs });
      return result === undefined ? BUSY : result.type === "limit" ? result.limit : undefined;
    }
  }
}

/** The size of the user's data in an effect. */
export function effectBytes(effect: Effect): number {
  switch (effect.type) {
    case "queue":
      return effect.message.body.length;
    case "topic":
      return effect.event.body.length;
    case "jobs":
      return payloadBytes(effect.job);
  }
}
