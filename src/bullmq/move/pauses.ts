// Pauses the queues of a move, hands their settings over, and resumes them. Each queue's metadata says how it is to end,
// because a second run could not tell the first run's pause from the application's.
import { createHash, randomUUID } from "node:crypto";
import { MufakatError } from "../../client/errors.ts";
import { JOURNAL_FIELDS } from "./copy-journal.ts";
import { checkWrites, expectTargetWrites, forgetTargetWrites } from "./lost-writes.ts";
import type { Route } from "./routes.ts";
import type { Meta, Store } from "./store.ts";

/** During a move: a hash of its arguments, and whether the queue stays paused afterwards. */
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
  const staysPaused = new Map<Store, number>();
  for (const { route, source, target } of metas) {
    route.wasInterrupted = MOVE in source || MOVE in target;
    expectTargetWrites(route, source);
    await route.journal.load(source, target);
    for (const store of [route.from, route.to]) await store.countWrite?.();
    const mark = source[MOVED_TO] || randomUUID();
    await route.from.backend.setQueueMeta({ [MOVE]: move, [STAYS_PAUSED]: Number(isPaused(source)), [MOVED_TO]: mark });
    const settings = await settingsFor(route.to, source, target);
    await route.to.backend.setQueueMeta({ ...settings, [MOVE]: move, [MOVED_FROM]: mark, [MOVED_TO]: "" });
    staysPaused.set(route.from, Number(isPaused(source))).set(route.to, Number(settings[STAYS_PAUSED]));
  }
  for (const { to } of routes) await to.backend.pause(true);
  for (const { from } of routes) await from.backend.pause(true);
  // If Redis has kept the pause and lost these fields, the next call would take the pause for the application's.
  for (const [store, stays] of staysPaused)
    if ((await store.hasLostWrites?.()) === true)
      await store.backend.setQueueMeta({ [MOVE]: move, [STAYS_PAUSED]: stays });
}

/** The sources come first: if one gets jobs back meanwhile, their copies have not run, and the journal still lists them. */
export async function resumeAll(routes: readonly Route[]): Promise<void> {
  for (const side of ["from", "to"] as const) {
    for (const route of routes) await resume(route[side]);
    await checkWrites(routes, [side]);
  }
  await forgetTargetWrites(routes);
}

async function resume(store: Store): Promise<void> {
  const { backend } = store;
  await store.countWrite?.();
  // A queue that has lost writes stays paused until the next call.
  if ((await store.hasLostWrites?.()) === true) return;
  if ((await backend.getQueueMetaField(STAYS_PAUSED)) === "0") await backend.pause(false);
  await backend.removeQueueMetaFields([MOVE, STAYS_PAUSED, ...JOURNAL_FIELDS]);
}

function hashRoutes(routes: readonly Route[]): string {
  const lines = routes.map(({ from, to, idPrefix }) =>
    JSON.stringify([from.kind, from.backend.qualifiedName, to.kind, to.backend.qualifiedName, idPrefix]),
  );
  return createHash("sha256").update(lines.toSorted().join("\n")).digest("hex");
}

/** Another move would not recognize the copies of an unfinished one, and could tear its flows apart. */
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

/** The target's own settings win, except on a move back, where they date from before the first move. */
async function settingsFor(to: Store, source: Meta, target: Meta): Promise<Record<string, string | number>> {
  const wereHandedOver = Boolean(source[MOVED_TO]) && source[MOVED_TO] === target[MOVED_FROM];
  if (wereHandedOver) return { [STAYS_PAUSED]: Number(isPaused(target)) };
  const isBack = Boolean(target[MOVED_TO]) && target[MOVED_TO] === source[MOVED_FROM];
  if (isBack) await to.backend.removeQueueMetaFields(GLOBAL_LIMITS);
  const own = isBack ? {} : target;
  const taken = Object.entries(source).filter(([name]) => GLOBAL_LIMITS.includes(name) && !(name in own));
  return { ...Object.fromEntries(taken), [STAYS_PAUSED]: Number(isPaused(source) || isPaused(own)) };
}
