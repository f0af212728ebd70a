import type { History, StallRecord } from "./history.ts";

const TICK_MS = 50;
/** A shorter stall fits into the part of a push's time limit that the checks do not trust anyway. */
const LEAST_STALL_US = 200_000;

/** Records the stalls of this process. An endpoint dates a request from when it reads it, which can be much too late. */
export function recordStalls(history: History): Disposable {
  let from_us = history.nowUs();
  const timer = setInterval(() => {
    const to_us = history.nowUs();
    if (to_us - from_us >= LEAST_STALL_US) history.add<StallRecord>({ type: "stall", from_us, to_us });
    from_us = to_us;
  }, TICK_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}
