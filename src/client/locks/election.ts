import type { Caller } from "../caller.ts";
import { sleep } from "../clock.ts";
import { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import type { Holds } from "./holds.ts";
import type { Election, Leader } from "./types.ts";

/** A partitioned node reports no change, so this also bounds how long it can hide one. */
const POLL_SECONDS = 10;
const RETRY_MS = 500;

export function election(caller: Caller, holds: Holds, name: string): Election {
  const campaigns = new Set<() => Promise<unknown>>();
  return {
    async campaign(value, options = {}) {
      if (typeof value !== "string") throw new MufakatError("bad_request", "A candidate's value must be a string.");
      const { signal, waitMs = Infinity } = options;
      const stop = new AbortController();
      const abort = (): void => stop.abort(signal?.reason);
      if (signal?.aborted === true) abort();
      signal?.addEventListener("abort", abort);
      const won = holds.lock([{ name }], { ...options, waitMs, value, signal: stop.signal });
      const resign = (): Promise<unknown> => {
        abort();
        return won.then((lock) => lock.release());
      };
      campaigns.add(resign);
      try {
        const lock = await won;
        lock.signal.addEventListener("abort", () => campaigns.delete(resign));
        return lock;
      } catch (error) {
        campaigns.delete(resign);
        throw error;
      } finally {
        signal?.removeEventListener("abort", abort);
      }
    },
    resign: async () => void (await Promise.allSettled([...campaigns].map((resign) => resign()))),
    leader: async (options) => leaderOf(await caller.call("locks.inspect", { lock_name: name }, options)),
    leaders: (options) => leaders(caller, name, options?.signal),
  };
}

async function* leaders(caller: Caller, lock_name: string, signal?: AbortSignal): AsyncGenerator<Leader | undefined> {
  for (let after: number | undefined; ;) {
    let state: Output<"locks.inspect">;
    try {
      const wait = after === undefined ? undefined : POLL_SECONDS;
      state = await caller.call("locks.inspect", { lock_name, after, wait }, { signal });
    } catch (error) {
      if (signal?.aborted === true || caller.isClosing) return;
      if (!(error as MufakatError).retryable) throw error;
      // The next call reports an abort.
      await sleep(caller.clock, RETRY_MS, signal).catch(() => {});
      continue;
    }
    if (state.revision !== after) yield leaderOf(state);
    after = state.revision;
  }
}

function leaderOf({ type, value = "", fencing_token }: Output<"locks.inspect">): Leader | undefined {
  return type === "exclusive" && fencing_token !== null ? { value, fencingToken: fencing_token } : undefined;
}
