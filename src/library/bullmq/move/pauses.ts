// Pauses the queues of a move, copies their settings, and resumes them. Each queue's metadata records whether it should
// stay paused afterwards, because a rerun could not otherwise tell the first run's pause from the application's.
import { createHash, randomUUID } from "node:crypto";
import { MufakatError } from "../../client/errors.ts";
import { JOURNAL_FIELDS } from "./copy-journal.ts";
import { expectWrites, forgetTargetWrites, withWritesChecked } from "./lost-writes.ts";
import type { Route } from "./routes.ts";
import type { Meta, Store } from "./store.ts";

/** Metadata fields that exist during a move: a hash of its arguments, and whether the queue stays paused afterwards. */
const MOVE = "mufakat.move";
const STAYS_PAUSED = "mufakat.staysPaused";
/** These two fields outlast the move. They hold the same random value once the target has the source's settings. */
const MOVED_TO = "mufakat.movedTo";
const MOVED_FROM = "mufakat.movedFrom";

const GLOBAL_LIMITS = ["concurrency", "max", "duration"];

export async function pauseAll(routes: readonly Route[]): Promise<void> {
  const move = hashRoutes(routes);
  const metas = await Promise.all(
    routes.map(async (route) => ({
      route,
      source: await readMeta(route.from, move),
      target: await readMeta(route.to, move),
    })),
  );
  for (const { route, source, target } of metas) expectWrites(route, source, target);
  for (const { route, source, target } of metas) {
    route.wasInterrupted = MOVE in source || MOVE in target;
    await route.journal.load(source, target);
    const mark = source[MOVED_TO] || randomUUID();
    await route.from.changeMeta({ set: { [MOVE]: move, [STAYS_PAUSED]: toFlag(isPaused(source)), [MOVED_TO]: mark } });
    const settings = await settingsFor(route.to, source, target);
    await route.to.changeMeta({ set: { ...settings, [MOVE]: move, [MOVED_FROM]: mark, [MOVED_TO]: "" } });
  }
  for (const { to } of routes) await to.changeMeta({ isPaused: true });
  for (const { from } of routes) await from.changeMeta({ isPaused: true });
}

/**
 * Resumes the sources before the targets. If a Redis source loses writes in between, moved jobs reappear in it. Their
 * copies have not run yet and are still listed in the `CopyJournal`, so a rerun can remove the duplicates.
 */
export async function resumeAll(routes: readonly Route[]): Promise<void> {
  await withWritesChecked(routes, ["from", "to"], async () => {
    for (const { from } of routes) await resume(from);
  });
  await withWritesChecked(routes, ["to"], async () => {
    for (const { to } of routes) await resume(to);
  });
  await forgetTargetWrites(routes);
}

async function resume(store: Store): Promise<void> {
  const remove = [MOVE, STAYS_PAUSED, ...JOURNAL_FIELDS];
  const wasRunning = (await store.backend.getQueueMetaField(STAYS_PAUSED)) === "0";
  await store.changeMeta(wasRunning ? { isPaused: false, remove } : { remove });
}

function hashRoutes(routes: readonly Route[]): string {
  const lines = routes.map(({ from, to, idPrefix }) =>
    JSON.stringify([from.kind, from.backend.qualifiedName, to.kind, to.backend.qualifiedName, idPrefix]),
  );
  return createHash("sha256").update(lines.toSorted().join("\n")).digest("hex");
}

/**
 * @throws if the queue is part of an unfinished move with other arguments. This move would not recognize the jobs that
 * the other move has copied, and could split their flows between the stores.
 */
async function readMeta({ backend }: Store, move: string): Promise<Meta> {
  const meta = await backend.getQueueMeta();
  if ((meta[MOVE] ?? move) === move) return meta;
  const message = `The queue ${backend.qualifiedName} is part of an unfinished move. Finish that first: call moveJobs with the same pairs and idPrefix as then.`;
  throw new MufakatError("bad_request", message);
}

/** Whether the application has paused the queue. */
function isPaused(meta: Meta): boolean {
  return MOVE in meta ? meta[STAYS_PAUSED] === "1" : "paused" in meta;
}

function toFlag(isSet: boolean): string {
  return isSet ? "1" : "0";
}

/**
 * The global limits and the pause state that the target gets. Its own settings take precedence, except when jobs move
 * back to their original queue, whose settings date from before the first move and are outdated.
 */
async function settingsFor(to: Store, source: Meta, target: Meta): Promise<Meta> {
  const wereHandedOver = Boolean(source[MOVED_TO]) && source[MOVED_TO] === target[MOVED_FROM];
  if (wereHandedOver) return { [STAYS_PAUSED]: toFlag(isPaused(target)) };
  const isBack = Boolean(target[MOVED_TO]) && target[MOVED_TO] === source[MOVED_FROM];
  if (isBack) await to.changeMeta({ remove: GLOBAL_LIMITS });
  const own = isBack ? {} : target;
  const taken = Object.entries(source).filter(([name]) => GLOBAL_LIMITS.includes(name) && !(name in own));
  return { ...Object.fromEntries(taken), [STAYS_PAUSED]: toFlag(isPaused(source) || isPaused(own)) };
}
