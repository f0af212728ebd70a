/*
 * The source's side of effects (rule S4). A store's effects for one target wait in a *lane*, in the order of their
 * positions. A lane exists only while it has effects, and takes the lowest free *slot*. The target's shard remembers a
 * position for each source shard and slot (`effects.ts`). Slots are reused, so those marks stay few although they are
 * never deleted.
 */
import { ByteReader, ByteWriter } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { type Effect, effect as effectField, type LaneView } from "./fields.ts";
import type { LaneHead, StoreTable } from "./table.ts";

export type LaneKey = Pick<LaneHead, "store" | "kind" | "target">;
export interface Lane extends LaneHead {
  readonly slot: number;
}

export interface NumberedEffect {
  readonly position: number;
  readonly effect: Effect;
}

const scratch = new ByteWriter();

export function laneId({ store, kind, target }: LaneKey): string {
  return `${kind} ${store.length} ${store}${target}`;
}

export function findLane({ tables }: StoreTable, key: LaneKey): Lane | undefined {
  const row = tables.lanes.size === 0 ? undefined : tables.lanes.get(0, laneId(key));
  return row && { ...row.head, slot: row.score };
}

export function laneInSlot({ tables }: StoreTable, slot: number): Lane | undefined {
  const row = tables.lanes.first({ scope: 0, list: "all", minScore: slot, maxScore: slot });
  return row && { ...row.head, slot };
}

export function allLanes({ tables }: StoreTable): Lane[] {
  return tables.lanes.range({ scope: 0 }, { limit: Infinity }).map(({ head, score }) => ({ ...head, slot: score }));
}

export function enqueue(table: StoreTable, key: LaneKey, position: number, effect: Effect): void {
  const { serial: scope, slot } = findLane(table, key) ?? openLane(table, key);
  scratch.reset();
  effectField.write(scratch, effect);
  table.tables.effects.set(scope, String(position), "all", position, table.deps.nowMs, scratch.written());
  table.touched.add(key.store);
  table.filledSlots.add(slot);
}

function openLane(table: StoreTable, { store, kind, target }: LaneKey): Lane {
  const { lanes } = table.tables;
  // Slot `n` is the lowest free one if exactly `n` lanes have a slot up to `n`, and that is true of no lower number.
  let slot = 0;
  for (let high = lanes.size; slot < high;) {
    const middle = (slot + high) >> 1;
    if (lanes.count({ scope: 0, list: "all", maxScore: middle }) > middle) slot = middle + 1;
    else high = middle;
  }
  const head = { serial: table.rows.nextSerial(), store, kind, target, blockedBy: undefined };
  lanes.put({ scope: 0, id: laneId(head), list: "all", score: slot, head });
  return { ...head, slot };
}

/** The lane's next effects after a position: at least one if there is any, and at most what one log entry should carry. */
export function effectsAfter(
  { tables: { effects } }: StoreTable,
  lane: Lane,
  after: number,
  limit: number,
): NumberedEffect[] {
  const found: NumberedEffect[] = [];
  let bytes = 0;
  for (const row of effects.range({ scope: lane.serial, list: "all", minScore: after + 1 }, { limit })) {
    if (bytes >= limits.maxAnswerBytes) break;
    const body = effects.body(row);
    bytes += body.length;
    found.push({ position: row.score, effect: effectField.read(new ByteReader(body)) });
  }
  return found;
}

/**
 * Records that the target has the lane's effects up to `through`, and why it refuses the next one, if it does.
 *
 * @returns the number of effects that were removed
 */
export function settleLane(
  table: StoreTable,
  { slot, serial, through, blockedBy }: Pick<Lane, "slot" | "serial" | "blockedBy"> & { readonly through: number },
  limit: number,
): number {
  const { lanes, effects } = table.tables;
  const lane = laneInSlot(table, slot);
  if (lane?.serial !== serial) return 0;
  const count = effects.deleteFirst({ scope: serial, list: "all", maxScore: through }, limit);
  if (effects.bytesOf(serial) === 0) lanes.delete(0, laneId(lane));
  else if (lane.blockedBy !== blockedBy) lanes.update({ scope: 0, id: laneId(lane) }, { ...lane, blockedBy });
  return count;
}

/** @param nowMs the latest known lease time */
export function viewLane({ tables: { effects } }: StoreTable, lane: Lane, nowMs: number): LaneView {
  const { serial: scope, store, kind, target, blockedBy } = lane;
  const ageMs = Math.max(0, Math.floor(nowMs - (effects.first({ scope })?.head ?? nowMs)));
  return { store, kind, target, effects: effects.count({ scope }), bytes: effects.bytesOf(scope), ageMs, blockedBy };
}
