import { type Clock, systemClock } from "../../src/library/client/clock.ts";

/** True in `npm test` and in the gate, which a stalled machine must not fail. The full run keeps production's timeouts. */
export const IS_PATIENT = process.env["MUFAKAT_TEST_PATIENT"] === "1";

/** A client's clock whose timers take ten times as long. */
export const slowClock: Clock = { ...systemClock, after: (delayMs, run) => systemClock.after(10 * delayMs, run) };
