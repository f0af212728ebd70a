import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { firstEpochAt, raiseGeneration } from "../../../../src/core/control/generation.ts";
import { ControlState } from "../../../../src/core/control/state.ts";
import { variedSeeds } from "../../../support/seed.ts";

const AT = Date.UTC(2026, 5, 1, 23, 59, 0);
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

interface Saved {
  readonly generation: number;
  readonly tokenCounter: number;
  readonly firstToken: number;
}

describe("tokens of a restored cluster", () => {
  const restored = (saved: Saved, wallMs: number, highest?: number): ControlState => {
    const state = Object.assign(new ControlState(limits), saved);
    expect(raiseGeneration(state, wallMs, { highest })).toBeUndefined();
    return state;
  };
  const saved = ({ generation, tokenCounter, firstToken }: ControlState): Saved => ({
    generation,
    tokenCounter,
    firstToken,
  });

  // Rule M2.
  test("exceed all earlier tokens, for any backup, number of restores and token rate", () => {
    for (const seed of variedSeeds(1, 200)) {
      const random = new Prng(seed);
      let nowMs = AT + random.int(400 * DAY_MS);
      let state = new ControlState(limits);
      const backups = [saved(state)];
      for (let i = 0; i < 40; i++) {
        const lastedMs = 1 + random.int(random.pick([1_000, 60_000, 10 * DAY_MS]));
        // Ten times the rate that a state machine can reach.
        state.tokenCounter += random.int(5_000 * lastedMs);
        nowMs += lastedMs;
        if (random.chance(0.5)) backups.push(saved(state));
        const next = restored(random.pick(backups), nowMs);
        expect(next.lastToken).toBeGreaterThanOrEqual(state.lastToken);
        expect([next.predatesRestore(state.lastToken - 1), next.predatesRestore(next.nextToken())]).toEqual([
          true,
          false,
        ]);
        expect(Number.isSafeInteger(next.lastToken)).toBe(true);
        state = next;
      }
      expect(state.generation).toBeLessThan(Math.ceil((nowMs - Date.UTC(2026, 0, 1)) / DAY_MS));
    }
  });

  test("exceed a known earlier token even if the clock went back", () => {
    const backup = saved(new ControlState(limits));
    let { lastToken } = restored(backup, AT);
    for (const backMs of [1, MINUTE_MS, DAY_MS, 300 * DAY_MS, AT]) {
      const state = restored(backup, AT - backMs, lastToken);
      expect(state.lastToken - lastToken).toBeGreaterThan(0);
      state.tokenCounter += 1e9;
      ({ lastToken } = state);
    }
  });

  test("exceed the tokens that fences have seen, ignoring impossibly large numbers", () => {
    const state = new ControlState(limits);
    state.fences.offer("r", 1_500 * 2 ** 40);
    state.fences.offer("s", Number.MAX_SAFE_INTEGER);
    raiseGeneration(state, AT);
    expect(state.generation).toBe(1_501);
  });

  test("start above the range that the previous release used", () => {
    // That release starts at 512 per second since 2026, in the day's generation.
    const midnight = Date.UTC(2026, 5, 1);
    const counter = ((midnight - Date.UTC(2026, 0, 1)) / 1_000) * 512;
    const begun = Math.floor((midnight - Date.UTC(2026, 0, 1)) / DAY_MS) * 2 ** 40 + counter;
    expect(restored(saved(new ControlState(limits)), midnight + 1_000).lastToken).toBeGreaterThan(begun + 1e9);
  });
});

describe("epochs of the cache", () => {
  // Rule C7.
  test("start higher in a cluster that starts later, also across midnight", () => {
    const epochs = [0, 1, 2, 3, 2_000].map((minutes) => firstEpochAt(AT + minutes * MINUTE_MS));
    expect(epochs).toEqual(epochs.toSorted((a, b) => a - b));
    expect(new Set(epochs).size).toBe(epochs.length);
    expect(firstEpochAt(0)).toBe(1);
  });

  test("increase across a restore, even on the cluster's first day", () => {
    const state = new ControlState(limits);
    state.roster = { epoch: firstEpochAt(AT), members: [] };
    const restored = [1, 2].map((minutes) => {
      raiseGeneration(state, AT + minutes * MINUTE_MS);
      return state.roster.epoch;
    });
    expect(restored[0]).toBeGreaterThan(firstEpochAt(AT));
    expect(restored[1]).toBeGreaterThan(restored[0] ?? 0);
  });
});
