import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { ActionCount, type Reading, useView } from "./hooks.ts";
import { TICK_MS } from "./live.ts";

/** After a read, the page waits this many times as long as the read took. This bounds its load on the node. */
const REST_FACTOR = 20;
const RETRY_DELAY_MS = 3_000;

/** A long read that yields its result so far after each request. */
export type Scanner<Value> = (caller: Caller) => AsyncIterable<Value>;

export interface Scan<Value> extends Reading<Value> {
  /** The value is not complete yet. */
  readonly isRunning: boolean;
}

export interface ScanTriggers {
  /** The inputs of the scanner. When they change, the scan's value is discarded. */
  readonly subject: unknown;
  /** When this changes, the scan's value is outdated, and is read again after the wait that `REST_FACTOR` sets. */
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
  const { caller, isPaused } = useView();
  const actions = useContext(ActionCount);
  const key = JSON.stringify(triggers.subject);
  const [scan, setScan] = useState<Scan<Value> & { key?: string }>({ isRunning: true });
  const latest = useRef({ scanner, triggers, isPaused, caller, scan });
  latest.current = { scanner, triggers, isPaused, caller, scan };
  useEffect(() => {
    let isWanted = true;
    let readRevision: ScanTriggers["revision"];
    let hasFailed = false;
    let restUntilMs = Infinity;
    const read = async (mayBeHeld: boolean): Promise<void> => {
      const before = latest.current;
      const showsProgress = before.scan.key !== key || before.scan.isRunning;
      const startMs = performance.now();
      restUntilMs = Infinity;
      let result: Reading<Value> = {};
      try {
        for await (const value of before.scanner(before.caller)) {
          if (!isWanted) return;
          result = { value };
          if (showsProgress) setScan({ value, isRunning: true, key });
        }
      } catch (error) {
        result = { error: messageOf(error) };
      }
      hasFailed = result.error !== undefined;
      const endMs = performance.now();
      restUntilMs = endMs + (hasFailed ? RETRY_DELAY_MS : REST_FACTOR * (endMs - startMs));
      if (!isWanted || (mayBeHeld && latest.current.triggers.isHeld === true)) return;
      readRevision = before.triggers.revision;
      setScan({ ...result, isRunning: false, key });
    };
    void read(false);
    const timer = setInterval(() => {
      const { triggers: now, isPaused: isFrozen } = latest.current;
      const isOutdated = hasFailed || (now.revision !== readRevision && now.isHeld !== true);
      if (isOutdated && !isFrozen && !document.hidden && performance.now() >= restUntilMs) void read(!hasFailed);
    }, TICK_MS);
    return () => {
      isWanted = false;
      clearInterval(timer);
    };
  }, [key, actions, triggers.demand]);
  return scan.key === key ? scan : { isRunning: true };
}

/** Like {@link useScan}, for a read that has no partial results. */
export function useSlowReading<Value>(read: (caller: Caller) => Promise<Value>, triggers: ScanTriggers): Scan<Value> {
  return useScan(async function* (caller) {
    yield await read(caller);
  }, triggers);
}
