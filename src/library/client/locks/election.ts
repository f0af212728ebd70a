import { onAbort } from "../abort.ts";
import type { Caller } from "../caller.ts";
import { sleep } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import { readClosingOptions, readIteratorOptions, readOptions, requestOptions } from "../options.ts";
import { readSignal, readText } from "../values.ts";
import { warnOfOutage } from "../warnings.ts";
import type { Holds } from "./holds.ts";
import { holdOptions } from "./options.ts";
import type { Election, Leader } from "./types.ts";
import { Withdrawal } from "./waiting.ts";

/** The length of one long poll. A partitioned node reports no change, so a new leader can go unseen this long. */
const POLL_SECONDS = 10;
const RETRY_MS = 500;

export function election(caller: Caller, holds: Holds, name: () => string): Election {
  const campaigns = new Set<() => Promise<unknown>>();
  return {
    async campaign(candidate, given, next?: unknown) {
      const requests = [{ name: name() }];
      const value = readText(candidate, "A candidate's value");
      const options = readOptions("election.campaign", given, holdOptions, next);
      const { signal, waitMs = Infinity } = options;
      const stop = new Withdrawal();
      const abort = (): void => stop.abort(signal?.reason);
      if (signal?.aborted === true) abort();
      const stopListening = onAbort(signal, abort);
      const won = holds.lock(requests, { ...options, waitMs, value, signal: stop.signal }, true);
      const resign = (): Promise<unknown> => {
        abort();
        return won.then((lock) => lock.release());
      };
      campaigns.add(resign);
      try {
        const lock = await won;
        onAbort(lock.signal, () => campaigns.delete(resign));
        return lock;
      } catch (error) {
        campaigns.delete(resign);
        throw error;
      } finally {
        stopListening();
      }
    },
    async resign(given: object = {}) {
      readClosingOptions("election.resign", given, {});
      await Promise.allSettled([...campaigns].map((resign) => resign()));
    },
    async leader(given) {
      const options = readOptions("election.leader", given, requestOptions);
      return leaderOf(await caller.call("locks.inspect", { lock_name: name() }, options));
    },
    leaders(given) {
      const options = readIteratorOptions("election.leaders", given, { signal: readSignal });
      return (async function* () {
        yield* leaders(caller, name(), options().signal);
      })();
    },
  };
}

async function* leaders(caller: Caller, lock_name: string, signal?: AbortSignal): AsyncGenerator<Leader | undefined> {
  for (let after: number | undefined; !signal?.aborted && !caller.isClosing;) {
    const stop = new Withdrawal();
    const abort = (): void => stop.abort();
    const cleanUps = [onAbort(signal, abort), caller.on("closing", abort)];
    let state: Output<"locks.inspect">;
    try {
      const wait = after === undefined ? undefined : POLL_SECONDS;
      state = await caller.call("locks.inspect", { lock_name, after, wait }, { signal: stop.signal });
    } catch (error) {
      if (!stop.aborted && !(error as MufakatError).retryable) throw error;
      if (!stop.aborted) warnOfOutage("election.leaders() cannot read the leader", error as MufakatError);
      await sleep(caller.clock, RETRY_MS, stop.signal).catch(() => {});
      continue;
    } finally {
      for (const cleanUp of cleanUps) cleanUp();
    }
    if (state.revision !== after) yield leaderOf(state);
    after = state.revision;
  }
}

function leaderOf({ type, value = "", fencing_token }: Output<"locks.inspect">): Leader | undefined {
  return type === "exclusive" && fencing_token !== null ? { value, fencingToken: fencing_token } : undefined;
}
