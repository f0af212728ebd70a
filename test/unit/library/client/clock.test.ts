import { afterEach, expect, jest, mock, spyOn, test } from "bun:test";
import { networkClockOf, systemClock } from "../../../../src/library/client/clock.ts";

afterEach(() => jest.restoreAllMocks());

test("a network clock that leaves fake timers does not jump, and takes its pending timers along", async () => {
  spyOn(Date, "now").mockReturnValue(0);
  spyOn(globalThis, "setTimeout").mockReturnValue(0 as never);
  const clock = networkClockOf(systemClock);
  const cancelled = mock();
  const cancel = clock.after(0, cancelled);
  const fired = new Promise<void>((resolve) => clock.after(2, resolve));
  clock.useRealTime();
  cancel();
  expect(new Date(clock.wallMs()).getUTCFullYear()).toBe(1970);
  await fired;
  expect(cancelled).not.toHaveBeenCalled();
});
