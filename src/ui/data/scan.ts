import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Caller } from "../../library/client/caller.ts";
import { confirm, useFreshness } from "./freshness.ts";
import { ActionCount, explained, type Outcome, type Reading, useView } from "./hooks.ts";
import { TICK_MS } from "./live.ts";
import { Rest } from "./rest.ts";

const RETRY_DELAY_MS = 2_000;

/** A long read that yields its result so far after each request. */
export type Scanner<Value> = (caller: Caller, rest: Rest) => AsyncIterable<Value>;

export interface Scan<Value> extends Reading<Value> {
  /** The value is not complete yet. */
  readonly isRunning: boolean;
}

export interface ScanTriggers {
  /** The inputs of the scanner. When they change, the scan's value is discarded. */
  readonly subject: unknown;
  /** When this changes, the scan's value is outdated, and is read again after a {@link Rest}. Without it, the value ages. */
  readonly revision?: string | number | undefined;
  /** When this changes, a new read starts immediately. The old value stays visible until that read completes. */
  readonly demand?: unknown;
  /** While true, an outdated value is not read again, for example while the user is selecting rows. */
  readonly isHeld?: boolean;
}

/**
 * Runs a scanner, and repeats it according to the triggers. The first read shows partial results. Later reads replace
 * the value only when they are complete, and run at once after the user's own action. A failure replaces the value, so
 * that old numbers never look current.
 */
export function useScan<Value>(scanner: Scanner<Value>, triggers: ScanTriggers): Scan<Value> {
  const view = useView();
  const actions = useContext(ActionCount);
  const freshness = useFreshness();
  const key = JSON.stringify(triggers.subject);
  const [scan, setScan] = useState<Outcome<Value> & { isRunning: boolean; key?: string }>({ isRunning: true });
  const latest = useRef({ scanner, triggers, view, scan });
  latest.current = { scanner, triggers, view, scan };
  useEffect(() => {
    /** The read that is under way. A read that is no longer this one is abandoned. */
    let running: { readonly caller: Caller } | undefined;
    let readRevision: ScanTriggers["revision"];
    let hasFailed = false;
    let restUntilMs = 0;
    const read = async (mayBeHeld: boolean): Promise<void> => {
      const before = latest.current;
      const own = (running = { caller: before.view.caller });
      const showsProgress = before.scan.key !== key || before.scan.isRunning;
      if (showsProgress) freshness.atMs = undefined;
      const startMs = Date.now();
      const rest = new Rest(() => performance.now());
      let result: Outcome<Value> = {};
      try {
        for await (const value of before.scanner(own.caller, rest)) {
          if (running !== own) return;
          rest.step();
          result = { value };
          if (showsProgress) setScan({ value, isRunning: true, key });
        }
      } catch (thrown) {
        result = { failure: { thrown } };
      }
      if (running !== own) return;
      running = undefined;
      hasFailed = result.failure !== undefined;
      restUntilMs = performance.now() + (hasFailed ? RETRY_DELAY_MS : rest.ms);
      if (mayBeHeld && latest.current.triggers.isHeld === true) return;
      readRevision = before.triggers.revision;
      freshness.atMs = hasFailed ? undefined : startMs;
      setScan({ ...result, isRunning: false, key });
    };
    void read(false);
    const timer = setInterval(() => {
      const { revision, isHeld } = latest.current.triggers;
      const { caller, isPaused, readAtMs } = latest.current.view;
      if (isPaused || document.hidden) return;
      if (revision !== undefined && revision === readRevision) confirm(freshness, readAtMs);
      const isOutdated = hasFailed || (revision !== readRevision && isHeld !== true);
      // The page changes its node when that has failed, so a read from there would only wait for its timeout.
      const isDue = running === undefined ? isOutdated && performance.now() >= restUntilMs : running.caller !== caller;
      if (isDue) void read(!hasFailed && latest.current.scan.key === key && !latest.current.scan.isRunning);
    }, TICK_MS);
    return () => {
      running = undefined;
      clearInterval(timer);
    };
  }, [key, actions, triggers.demand]);
  return scan.key === key ? { ...explained(scan, view), isRunning: scan.isRunning } : { isRunning: true };
}

/** Like {@link useScan}, for a read that has no partial results. */
export function useSlowReading<Value>(
  read: (caller: Caller, rest: Rest) => Promise<Value>,
  triggers: ScanTriggers,
): Scan<Value> {
  return useScan(async function* (caller, rest) {
    yield await read(caller, rest);
  }, triggers);
}
