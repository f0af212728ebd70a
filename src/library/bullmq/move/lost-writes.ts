// Detects that Redis has lost confirmed writes of a move, as it can in a restart or fail-over. Each write increments a
// counter in the queue's metadata, so a lower counter means a loss. The target's counter is also saved in the source's
// metadata, so that the loss is detected even if the moving process died together with Redis.
import { MufakatError } from "../../client/errors.ts";
import { WRITE_COUNT } from "./redis-scripts.ts";
import type { Route } from "./routes.ts";
import type { Meta, Store } from "./store.ts";

type Side = "from" | "to";

const TARGET_WRITES = "mufakat.targetWrites";

/**
 * Saves the target's write count in the source. Call this before an original is removed.
 *
 * @throws if the target has lost writes, which BullMQ's own reads do not notice
 */
export async function noteTargetWrites({ from, to }: Route): Promise<void> {
  if (to.writeCount === undefined) return;
  if ((await to.hasLostWrites?.()) === true) throw writesLost([to]);
  await from.changeMeta({ set: { [TARGET_WRITES]: String(to.writeCount) } });
}

/**
 * Sets the write count expected of each Redis store, from its own metadata and from the count that an interrupted move
 * has saved. If the counter in Redis is lower, Redis has lost writes, and the store's calls fail.
 */
export function expectWrites({ from, to }: Route, source: Meta, target: Meta): void {
  if (from.writeCount !== undefined) from.writeCount = Number(source[WRITE_COUNT] ?? 0);
  if (to.writeCount !== undefined)
    to.writeCount = Math.max(Number(target[WRITE_COUNT] ?? 0), Number(source[TARGET_WRITES] ?? 0));
}

/**
 * Removes the targets' write counts from the sources' metadata. It skips the check for lost writes, because it must
 * also work after a loss.
 */
export async function forgetTargetWrites(routes: readonly Route[]): Promise<void> {
  for (const { from, to } of routes)
    if (to.writeCount !== undefined) await from.backend.removeQueueMetaFields([TARGET_WRITES]);
}

/**
 * Runs a step of the move, and then checks for lost writes. A loss is thrown in place of the step's own error, because
 * it may have caused that error, even in another queue.
 */
export async function withWritesChecked<Result>(
  routes: readonly Route[],
  sides: readonly Side[],
  step: () => Promise<Result>,
): Promise<Result> {
  try {
    return await step();
  } finally {
    await checkWrites(routes, sides);
  }
}

/** @throws if a store has lost writes. Each loss is reported once, so that the next call can finish the move. */
async function checkWrites(routes: readonly Route[], sides: readonly Side[]): Promise<void> {
  const damaged: Store[] = [];
  for (const store of routes.flatMap((route) => sides.map((side) => route[side])))
    if ((await store.hasLostWrites?.()) === true) damaged.push(store);
  if (damaged.length === 0) return;
  // Ignore a failure here, which would hide the loss. If the saved counts remain, the next call reports the loss again.
  await forgetTargetWrites(routes).catch(() => {});
  throw writesLost(damaged);
}

export function writesLost(stores: readonly Store[]): MufakatError {
  const names = stores.map(({ backend }) => backend.qualifiedName).join(", ");
  const message = `Redis has lost writes to ${names} during the move, probably in a restart or fail-over. Jobs that had moved to it may be gone, and jobs that had left it may be in both stores. Keep its workers stopped, set appendonly yes and appendfsync always, and call moveJobs again.`;
  return new MufakatError("no_connection", message);
}
