/** Ends a move as a kill would: some of its calls reach the stores, and no later one does. */
import { moveJobs } from "../../../../src/library/bullmq/move/move-jobs.ts";
import type { QueuePair } from "../../../../src/library/bullmq/move/types.ts";

const WRITES = new Set(["transfer", "runCommand", "pause", "setQueueMeta", "removeQueueMetaFields"]);
const KILLED = new Error("killed");

/**
 * @param isLast gets the kinds of the writes so far, and says whether the latest is the last one to arrive
 * @param beforeLatest gets the same list, and delays the latest write
 * @returns the kinds of the writes that arrived
 */
export async function moveUntil(
  pairs: readonly QueuePair[],
  isLast: (writes: string[]) => boolean,
  beforeLatest?: (writes: string[]) => Promise<void>,
): Promise<string[]> {
  const writes: string[] = [];
  const sent: unknown[] = [];
  let isKilled = false;
  const watch = <Target extends object>(target: Target, side: string): Target =>
    new Proxy(target, {
      get(_, name: string) {
        const value: unknown = Reflect.get(target, name);
        if (name === "client") return (value as Promise<object>).then((client) => watch(client, side));
        if (typeof value !== "function") return value;
        if (name === "getBackend") return () => watch(value.call(target) as object, side);
        if (!WRITES.has(name)) return value.bind(target) as unknown;
        return async (first: string | boolean | { type?: string }, ...rest: unknown[]) => {
          if (isKilled) throw KILLED;
          if (first !== "mufakat:read") {
            writes.push(`${side} ${name} ${typeof first === "object" ? (first.type ?? "") : first}`.trim());
            isKilled = isLast(writes);
            if (beforeLatest) await beforeLatest(writes);
          }
          sent.push(value.call(target, first, ...rest));
          return sent.at(-1);
        };
      },
    });
  await moveJobs(pairs.map(({ from, to }) => ({ from: watch(from, "from"), to: watch(to, "to") }))).catch(
    (error: unknown) => {
      if (error !== KILLED) throw error;
    },
  );
  await Promise.all(sent);
  return writes;
}
