import { expect, test } from "bun:test";
import { Lease } from "../../src/library/client/locks/lease.ts";
import { type Patch, patch, patchGetter } from "../planted/patch.ts";
import { fixedAndVariedSeeds, variedSeeds } from "../support/seed.ts";
import { Run } from "./client-locks/run.ts";

const SEEDS = 2_000;

test(`no handler trusts an expired lease in ${SEEDS} runs with faults (rule T2)`, async () => {
  let [kept, expired] = [0, 0];
  for (const seed of fixedAndVariedSeeds(1, SEEDS)) {
    const { violations, counts } = await new Run(seed, false).finish();
    expect({ seed, violations: [...violations] }).toEqual({ seed, violations: [] });
    kept += counts.kept;
    expired += counts.expiredInHandler;
  }
  expect(kept).toBeGreaterThan(SEEDS);
  expect(expired).toBeGreaterThan(SEEDS / 4);
});

test("drift, latency and one silent node cost no lock", async () => {
  for (const seed of variedSeeds(1, 300)) {
    const { violations, counts } = await new Run(seed, true).finish();
    expect({ seed, violations: [...violations], ...counts }).toMatchObject({ seed, violations: [], kept: 3 });
  }
});

test("a seed repeats its run", async () => {
  const endMs = async () => (await new Run(7, false).finish())["time"].nowMs;
  expect(await endMs()).toBe(await endMs());
});

const lease = Lease.prototype;
const remaining = (wrong: (lease: Lease, rightMs: number) => number) =>
  patchGetter<Lease, number>(
    lease,
    "remainingMs",
    (original) =>
      function () {
        return wrong(this, original.call(this));
      },
  );
const oneClock = (read: "monotonicMs" | "wallMs") =>
  remaining((of) => of["usableMs"] - (of["caller"].clock[read]() - of.answer[read]));

const mistakes: [mistake: string, violation: string, Patch][] = [
  ["no margin for drift", "late signal", remaining((of, rightMs) => rightMs + of["ttlMs"] * 0.02)],
  ["no margin for a jump", "late signal", remaining((_, rightMs) => rightMs + 200)],
  ["only the monotonic clock", "wrong assertHeld", oneClock("monotonicMs")],
  ["only the wall clock", "unreported loss", oneClock("wallMs")],
  [
    "a deadline counted from the reply",
    "late signal",
    patch(
      lease,
      lease["submit"],
      (original) =>
        async function (...inputs) {
          const { clock } = this["caller"];
          return { ...(await original.apply(this, inputs)), monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
        },
    ),
  ],
  [
    "no timer during a renewal",
    "late signal",
    patch(
      lease,
      lease["tick"],
      (original) =>
        function () {
          original.call(this);
          if (this["renewal"]) this["stopTimer"]?.();
        },
    ),
  ],
  [
    "a grant that ignores local holders",
    "two handlers",
    patch(
      lease,
      lease["register"],
      () =>
        function () {
          this.validSinceMs = 0;
          return true;
        },
    ),
  ],
];

test.each(mistakes)("the checker catches %s as: %s", async (_, violation, mistake) => {
  using _undo = { [Symbol.dispose]: mistake.apply() };
  let seed = 1;
  while (seed <= SEEDS && !(await new Run(seed, false).finish()).violations.has(violation)) seed++;
  expect(seed).toBeLessThanOrEqual(SEEDS);
});
