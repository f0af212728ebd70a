import type { CancelSignal } from "../../../../../core/kernel/interrupt.ts";
import type { NodeClock } from "../../../../io/clocks.ts";
import { GroupError } from "../../../plumbing/groups/control-group.ts";

/** Resolves after the delay, or when `alarm` aborts. @throws {GroupError} `aborted` if the request's signal aborts */
export function pause(
  clock: NodeClock,
  delayMs: number,
  signal: CancelSignal | undefined,
  alarm?: CancelSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      stopTimer();
      signal?.removeEventListener("abort", end);
      alarm?.removeEventListener("abort", end);
      if (signal?.aborted === true) reject(new GroupError("aborted"));
      else resolve();
    };
    const stopTimer = clock.after(Math.ceil(delayMs), end);
    signal?.addEventListener("abort", end, { once: true });
    alarm?.addEventListener("abort", end, { once: true });
    if (signal?.aborted === true) end();
  });
}
