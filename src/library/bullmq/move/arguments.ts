// Checks the arguments of `moveJobs` before it has any effect.
import { randomUUID } from "node:crypto";
import type { RedisQueueBackend } from "bullmq";
import { MufakatError } from "../../client/errors.ts";
import { type OptionReaders, readOptions } from "../../client/options.ts";
import { keepAsGiven, readHook } from "../../client/values.ts";
import { JobBackend } from "../backend.ts";
import { ClusterStore } from "./cluster-store.ts";
import { RedisStore } from "./redis-store.ts";
import { Route } from "./routes.ts";
import type { Store } from "./store.ts";
import type { MoveOptions, QueuePair } from "./types.ts";

const PROBE = "mufakat.probe";
const moveOptions: OptionReaders<MoveOptions> = {
  activeTimeoutMs: keepAsGiven,
  idPrefix: keepAsGiven,
  onProgress: readHook,
};

function demand(condition: unknown, message: string): asserts condition {
  if (!condition) throw new MufakatError("bad_request", message);
}

export function readArguments(pairs: unknown, given: MoveOptions): MoveOptions {
  demand(
    Array.isArray(pairs) && pairs.length > 0,
    "moveJobs takes a list of queues, as in `moveJobs([{ from, to }])`.",
  );
  for (const pair of pairs as object[]) readOptions("A pair of moveJobs", pair, { from: keepAsGiven, to: keepAsGiven });
  const options = readOptions("moveJobs", given, moveOptions);
  const { activeTimeoutMs = 0, idPrefix = "a" } = options;
  demand(Number.isFinite(activeTimeoutMs) && activeTimeoutMs >= 0, "activeTimeoutMs must be a finite number from 0.");
  demand(
    typeof idPrefix === "string" && /^[a-z][\w.-]{0,63}$/i.test(idPrefix),
    "idPrefix must begin with a letter, and have at most 64 letters, digits, dots, hyphens and underscores.",
  );
  return options;
}

export async function openRoutes(pairs: readonly QueuePair[], idPrefix: string | undefined): Promise<Route[]> {
  const routes = Array.from(pairs, (pair: QueuePair | undefined) => {
    const from = openStore(pair?.from, "from");
    return new Route(from, openStore(pair?.to, "to"), idPrefix ?? `${from.kind}-`);
  });
  for (const side of ["from", "to"] as const) {
    const names = routes.map((route) => route[side].backend.qualifiedName);
    const twice = names.find((name, at) => names.indexOf(name) !== at);
    demand(!twice, `The queue ${twice} is \`${side}\` in two pairs. List it once, or make two calls.`);
  }
  for (const { from, to } of routes) await Promise.all([from.prepare(), to.prepare()]);
  for (const { from } of routes) {
    const name = from.backend.qualifiedName;
    const namesake = routes.find(({ to }) => to.kind === from.kind && to.backend.qualifiedName === name)?.to;
    demand(
      namesake === undefined || !(await isSameQueue(from, namesake)),
      `The queue ${name} on ${from.kind} is both \`from\` and \`to\`. Give each Queue its backend as the third argument: \`createRedisBackend\` or \`backend(cluster)\`.`,
    );
  }
  return routes;
}

function openStore(queue: Partial<QueuePair["from"]> | undefined, side: string): Store {
  demand(
    typeof queue?.getBackend === "function" && typeof queue.getJobSchedulersCount === "function",
    `\`${side}\` must be a Queue of BullMQ 6, as in \`moveJobs([{ from, to }])\`.`,
  );
  const backend = queue.getBackend();
  demand(backend.closing === undefined, `The queue ${backend.qualifiedName} is closed. Close it after the move.`);
  if (backend instanceof JobBackend) return new ClusterStore(backend);
  // The application may have another copy of BullMQ, whose classes `instanceof` would not know.
  demand("redisVersion" in backend, `\`${side}\` must keep its jobs in Redis or in mufakat.`);
  return new RedisStore(backend as RedisQueueBackend);
}

/**
 * Writes a random value through one store and looks for it in the other, because two addresses may lead to the same
 * queue. A move would then mistake each job for its own copy, and remove it.
 */
async function isSameQueue(one: Store, other: Store): Promise<boolean> {
  const mark = randomUUID();
  await one.backend.setQueueMeta({ [PROBE]: mark });
  const seen = await other.backend.getQueueMetaField(PROBE);
  const kept = await one.backend.getQueueMetaField(PROBE);
  await one.backend.removeQueueMetaFields([PROBE]);
  demand(kept === mark, `Another call is moving the queue ${one.backend.qualifiedName}. Wait for its end.`);
  return seen === mark;
}
