import { describe, expect, setDefaultTimeout, test } from "bun:test";
import * as fc from "fast-check";
import type { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { ControlResult } from "../../../../src/core/control/types.ts";
import type { LockGrant } from "../../../../src/core/locks/results.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";
import type { LockModel } from "./model.ts";
import type { ModelEnd } from "./model-records.ts";
import { acquireStep, LOCKS, principals, Run, SEMAPHORES, step, type Step } from "./model-run.ts";

// Allow for a busy host.
setDefaultTimeout(120_000);

const runs = Number(process.env["MUFAKAT_MODEL_RUNS"] ?? 1_000);
const steps = (arbitrary: fc.Arbitrary<Step>, maxLength: number): fc.Arbitrary<Step[]> =>
  fc.array(arbitrary, { minLength: 1, maxLength, size: "max" });

/** Whether the group is at CORRECTIONS_LEVEL, or does what the first release did. */
const level = fc.boolean();

/** The observable state, as lines of text. */
function seenOf(machine: ControlMachine): string[] {
  const locks = LOCKS.map((name) => {
    const { holders, waiters, fencingToken, value, revision } = machine.locks.view(name);
    const principals = [holders, waiters].map((list) => list.map(({ owner, mode }) => `${owner}/${mode}`).join());
    return `${name} held by ${principals[0]} token ${fencingToken} value ${value} at ${revision}, wanted by ${principals[1]}`;
  });
  const semaphores = SEMAPHORES.map((name) => {
    const { limit, available, holders, waiters } = machine.locks.semaphore(name);
    const held = holders.map(({ owner, slots, fencingToken }) => `${owner}/${slots.join("+")}/${fencingToken}`);
    const wanted = waiters.map(({ owner, permits }) => `${owner}/${permits}`);
    return `${name} of ${limit} free ${available} held by ${held.join()}, wanted by ${wanted.join()}`;
  });
  const { holds, waiters } = machine.locks.counts;
  return [...locks, ...semaphores, `${holds} holds, ${waiters} positions, until ${machine.nextDeadlineMs()}`];
}

function seenOfModel(model: LockModel): string[] {
  const locks = LOCKS.map((name) => {
    const holds = model.holdersOf(name);
    const held = holds.map(({ claimant, mode }) => `${model.shown(claimant)}/${mode}`).join();
    const wanted = model.waits.flatMap(({ claimant, requests }) =>
      requests.filter(({ lock }) => lock === name).map(({ mode }) => `${model.shown(claimant)}/${mode}`),
    );
    const revision = holds.length === 0 ? 0 : model.revisions.get(name);
    const shown = `token ${holds[0]?.token} value ${model.values.get(name)} at ${revision}`;
    return `${name} held by ${held} ${shown}, wanted by ${wanted.join()}`;
  });
  const semaphores = SEMAPHORES.map((name) => {
    const holds = model.permits.filter((hold) => hold.semaphore === name);
    const waits = model.waits.filter((wait) => wait.semaphore === name);
    const limit = [...holds, ...waits][0]?.limit;
    const available = limit === undefined ? undefined : limit - holds.flatMap(({ slots }) => slots).length;
    const held = holds.map(({ claimant, slots, token }) => `${model.shown(claimant)}/${slots.join("+")}/${token}`);
    const wanted = waits.map(({ claimant, permits }) => `${model.shown(claimant)}/${permits}`);
    return `${name} of ${limit} free ${available} held by ${held.join()}, wanted by ${wanted.join()}`;
  });
  const { holds, permits, waits, sessions, keys } = model;
  const positions = waits.reduce((sum, { requests }) => sum + Math.max(1, requests.length), 0);
  const ends = [...holds, ...permits, ...waits, ...sessions.values(), ...keys.values()].flatMap(
    (item) => item.endsMs ?? [],
  );
  const first = ends.length === 0 ? undefined : Math.min(...ends);
  return [...locks, ...semaphores, `${holds.length + permits.length} holds, ${positions} positions, until ${first}`];
}

/** Converts a result to the model's form. */
function endOf(result: ControlResult | undefined): ModelEnd | undefined {
  switch (result?.type) {
    case "granted":
      return { code: result.type, tokens: [result.fencingToken] };
    case "grantedAll":
      return { code: result.type, tokens: result.grants.map(({ fencingToken }) => fencingToken) };
    case "permitsGranted":
      return { code: result.type, tokens: [result.fencingToken], slots: result.slots };
    case "error":
      if (result.code === "stale_token") return { code: result.code, tokens: [result.highest] };
      if (result.code === "lock_held" || result.code === "upgrade_conflict")
        return { code: result.code, lock: result.lock };
      return { code: result.code };
    default:
      return result === undefined ? undefined : { code: result.type };
  }
}

function checkEnd(run: Run, operation: number): void {
  const { stuck: _stuck, ...end } = run.model.ends.get(operation) ?? { code: "none" };
  const told = `${operation}: ${JSON.stringify(endOf(run.results.get(operation)))}`;
  const due = `${operation}: ${JSON.stringify(end)}`;
  if (told !== due) expect(told).toBe(due);
}

function check(run: Run): void {
  const { model, machine } = run;
  for (const operation of model.ended) checkEnd(run, operation);
  model.ended.clear();
  const seen = seenOf(machine).join("\n");
  const due = seenOfModel(model).join("\n");
  if (seen !== due) expect(seen).toBe(due);
  // Liveness: no request waits needlessly, and none is deadlocked.
  if (model.isLazy) expect(model.waits).toEqual([]);
  if (model.waits.length > 0) expect(model.stuck()).toEqual([]);
}

function checkAll(all: readonly Step[], run: Run): void {
  for (const next of all) {
    run.take(next);
    check(run);
  }
  for (const operation of run.model.ends.keys()) checkEnd(run, operation);
  expect(run.twin.digest()).toBe(run.machine.digest());
}

/** Opens two sessions and makes requests wait for a long time. */
function contendedRun(count: number, corrected: boolean, all: readonly Step[]): [Step[], Run] {
  const run = new Run(count, corrected);
  for (const session of ["s", "t"]) run.take({ do: "open", session });
  return [all.map((next) => ("waitMs" in next ? { ...next, waitMs: 50_000 } : next)), run];
}

describe("the lock machine (L1–L8, Q1, T2)", () => {
  // Rule L4.
  test("matches the reference model at every step", async () => {
    await fc.assert(
      fc.property(steps(step, 70), principals, level, (all, count, corrected) =>
        checkAll(all, new Run(count, corrected)),
      ),
      { numRuns: runs },
    );
  });

  test("matches the model under heavy contention", async () => {
    await fc.assert(
      fc.property(steps(acquireStep, 40), principals, level, (all, count, corrected) =>
        checkAll(...contendedRun(count, corrected, all)),
      ),
      { numRuns: runs },
    );
  });

  test("matches the model under heavy contention with releases and retries", async () => {
    const letGo = fc.oneof({ weight: 3, arbitrary: acquireStep }, { weight: 2, arbitrary: step });
    await fc.assert(
      fc.property(steps(letGo, 70), principals, level, (all, count, corrected) =>
        checkAll(...contendedRun(count, corrected, all)),
      ),
      { numRuns: runs },
    );
  });

  test("reports a deadlock as a cycle of stuck claimants, each waiting for the next (L4)", async () => {
    const found = { locks: 0, semaphores: 0 };
    const property = fc.property(steps(acquireStep, 40), (asked) => {
      const [all, run] = contendedRun(7, true, asked);
      for (const next of all) run.take(next);
      for (const [operation, result] of run.results) {
        if (result.type !== "error" || result.code !== "deadlock") continue;
        const { cycle } = result;
        expect(cycle.length).toBeGreaterThan(1);
        cycle.forEach((edge, i) => expect(edge.blockedBy).toBe(cycle[(i + 1) % cycle.length]?.owner as string));
        const stuck = run.model.ends.get(operation)?.stuck;
        for (const edge of cycle) expect(stuck).toContain(edge.owner);
        found[cycle.some((edge) => edge.mode === "semaphore") ? "semaphores" : "locks"] += 1;
      }
    });
    for (const seed of fixedAndVariedSeeds(1, 1)) await fc.assert(property, { seed, numRuns: 100 });
    expect(found.locks).toBeGreaterThan(10);
    expect(found.semaphores).toBeGreaterThan(10);
  });

  test("gives conflicting grants of a lock, and all grants of a slot, strictly rising tokens (L2)", async () => {
    await fc.assert(
      fc.property(steps(step, 80), (all) => {
        const run = new Run(7, true);
        const highest = new Map<string, { token: number; mode: string; claimant: string }>();
        let seen = 0;
        for (const next of all) {
          run.take(next);
          const results = [...run.results.values()];
          for (const grant of results.slice(seen).flatMap(grantsOf)) {
            const before = highest.get(grant.of);
            const again =
              before?.token === grant.token && (grant.mode === "shared" || before.claimant === grant.claimant);
            if (before !== undefined && !again) expect(grant.token).toBeGreaterThan(before.token);
            highest.set(grant.of, grant);
          }
          seen = results.length;
        }
      }),
      { numRuns: 100 },
    );
  });
});

function grantsOf(result: ControlResult): { of: string; token: number; mode: string; claimant: string }[] {
  const grant = ({ lock, fencingToken, mode, principalId }: LockGrant) => {
    return { of: lock, token: fencingToken, mode, claimant: principalId };
  };
  if (result.type === "granted") return [grant(result)];
  if (result.type === "grantedAll") return result.grants.map(grant);
  if (result.type !== "permitsGranted") return [];
  const { semaphore, slots, fencingToken: token, principalId } = result;
  return slots.map((slot) => ({ of: `${semaphore}/${slot}`, token, mode: "semaphore", claimant: principalId }));
}
