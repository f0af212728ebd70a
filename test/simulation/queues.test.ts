import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { Simulation } from "../../src/sim/simulation.ts";
import { Totals } from "../../src/sim/report/totals.ts";
import { fixedAndVariedSeeds, variedSeeds } from "../support/seed.ts";
import { TIMEOUT_MS, run, seeds, seedsUntil } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

const QUEUE_SEEDS = 30;
const WORKER_SEEDS = 10;
/** The test adds runs, up to this many, until it has seen the rare cases too. */
const MAX_WORKER_SEEDS = 100;
const JOB_SEEDS = 5;
/** The earlier seeds add few jobs before their events are used up, and none adds a flow in parts. */
const FIRST_JOB_SEED = 8;
const WORKER_EVENTS = 12_000;

const totals = new Totals();
afterAll(() => console.log(totals.text()));

describe("a simulated cluster with queues", () => {
  test("is counted at its end only once every replica has caught up", () => {
    expect(() => new Simulation(93_106_796, undefined, {}, { workers: true }).run(WORKER_EVENTS)).not.toThrow();
  });

  test("executes each request id once, resumes return exactly the lost deliveries, and SQS queues lose nothing (rules Q1, U4–U6)", () => {
    const covered = new Set<string>();
    const wanted = [
      "repeats",
      "belowFloor",
      "kept",
      "returned",
      "late",
      "timedOutInCompany",
      "isolated",
      "partlyAcked",
      "relayed to a worker",
      "followers",
      "lateAcks",
      "overdue",
      "moved",
      "emptied",
    ];
    const isCovered = () => wanted.every((name) => covered.has(name));
    for (const seed of seedsUntil(isCovered, Math.max(WORKER_SEEDS, seeds / 20), MAX_WORKER_SEEDS)) {
      const simulation = new Simulation(seed, undefined, {}, { workers: true });
      const replay = `npm run sim -- --seed ${seed} --events ${WORKER_EVENTS} --workers`;
      expect(() => simulation.run(WORKER_EVENTS), replay).not.toThrow();
      const { requestIds, subscriptions, sqs } = simulation.shardJudge;
      const counts = [
        ...Object.entries({ ...requestIds.counts, ...subscriptions.counts, ...sqs }),
        ...simulation.queues!.ends,
      ];
      for (const [name, count] of counts) if (count > 0) covered.add(name);
    }
    expect(wanted.filter((name) => !covered.has(name))).toEqual([]);
  });

  test("loses no job, completes none twice, and starts no parent before its children (rules J1–J3)", () => {
    const covered = new Set<string>();
    for (const seed of fixedAndVariedSeeds(FIRST_JOB_SEED, Math.max(JOB_SEEDS, seeds / 40))) {
      const simulation = new Simulation(seed, undefined, {}, { jobs: true });
      expect(
        () => simulation.run(WORKER_EVENTS),
        `npm run sim -- --seed ${seed} --events ${WORKER_EVENTS} --jobs`,
      ).not.toThrow();
      for (const [name, count] of Object.entries(simulation.shardJudge.jobs.counts)) if (count > 0) covered.add(name);
    }
    expect([...covered].sort()).toEqual([
      "added",
      "finished",
      "flowsInParts",
      "lateFinishes",
      "parentsStarted",
      "startedAgain",
    ]);
  });

  // Rule R6.
  test("survives the permanent loss of a shard's majority, and the shard resumes once an operator accepts the loss", () => {
    for (const seed of variedSeeds(1, Math.ceil(seeds / 50))) totals.add(run({ seed, queues: true, losses: true }));
  });

  test("loses nothing and keeps its order through acks, redeliveries, abandoned requests, lost replies and shard moves", () => {
    const messages = { published: 0, delivered: 0, acked: 0 };
    const ends = new Map<string, number>();
    let changes = 0;
    for (const seed of fixedAndVariedSeeds(1, Math.max(QUEUE_SEEDS, seeds / 10))) {
      const simulation = new Simulation(seed, undefined, {}, { queues: true });
      expect(() => simulation.run(7_000), `npm run sim -- --seed ${seed} --queues`).not.toThrow();
      messages.published += simulation.shardJudge.published;
      messages.delivered += simulation.shardJudge.deliveries;
      messages.acked += simulation.shardJudge.acked;
      changes += simulation.shardChecks?.raft.members.changes ?? 0;
      for (const [end, times] of simulation.queues?.ends ?? []) ends.set(end, (ends.get(end) ?? 0) + times);
    }
    expect(messages.published).toBeGreaterThan(300);
    expect(messages.delivered).toBeGreaterThan(messages.acked + 100);
    expect(messages.acked).toBeGreaterThan(250);
    expect(changes).toBeGreaterThan(20);
    for (const end of ["received", "settled", "counted", "abandoned", "answer lost", "connection lost"]) {
      expect(ends.get(end) ?? 0).toBeGreaterThan(0);
    }
  });
});
