// Notices that Redis has lost confirmed writes of a move. The source's metadata keeps the target's count of writes, so a
// loss is also noticed if the move died together with Redis.
import { MufakatError } from "../../client/errors.ts";
import type { Route } from "./routes.ts";
import type { Meta } from "./store.ts";

const TARGET_WRITES = "mufakat.targetWrites";

/** Call this before an original is removed. */
export async function noteTargetWrites({ from, to }: Route): Promise<void> {
  if (to.writeCount !== undefined) await from.backend.setQueueMeta({ [TARGET_WRITES]: String(to.writeCount) });
}

/** Makes the target's next call fail if it lacks a write that an interrupted move has noted. */
export function expectTargetWrites({ to }: Route, sourceMeta: Meta): void {
  if (to.writeCount !== undefined) to.writeCount = Number(sourceMeta[TARGET_WRITES] ?? 0);
}

/** Call this before the targets' own counts are removed, which would look like a loss. */
export async function forgetTargetWrites(routes: readonly Route[]): Promise<void> {
  for (const { from, to } of routes)
    if (to.writeCount !== undefined) await from.backend.removeQueueMetaFields([TARGET_WRITES]);
}

/** @throws if a store has lost writes. Each loss is reported once, so that the next call can finish the move. */
export async function checkWrites(routes: readonly Route[]): Promise<void> {
  try {
    for (const store of routes.flatMap(({ from, to }) => [from, to])) await store.checkWrites?.();
  } catch (error) {
    // Any other error comes from the connection to Redis, and says nothing about a loss.
    if (error instanceof MufakatError) await forgetTargetWrites(routes);
    throw error;
  }
}
