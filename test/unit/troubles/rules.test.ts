import { describe, expect, test } from "bun:test";
import { type JobQueue, jobQueueTroubles } from "../../../src/troubles/jobs.ts";
import { type Claims, findCycles, lockTroubles } from "../../../src/troubles/locks.ts";
import { clusterTroubles, type Status } from "../../../src/troubles/nodes.ts";
import {
  mergeObstacles,
  NO_OBSTACLES,
  type Obstacles,
  type Refusal,
  refusalTroubles,
} from "../../../src/troubles/obstacles.ts";
import { type Queue, type QueueFacts, queueTroubles } from "../../../src/troubles/queues.ts";
import { type Topic, topicTroubles } from "../../../src/troubles/topics.ts";

function refused(fields: Partial<Refusal>): Obstacles {
  const refusal = { count: 1, first_ms: 0, last_ms: 0, items: 1, bytes: 0, message: "", ...fields } as Refusal;
  return { ...NO_OBSTACLES, refusals: [refusal] };
}

const HOUR_MS = 3_600_000;

describe("a job queue", () => {
  const troubles = (figures: Partial<JobQueue>) => [
    ...jobQueueTroubles({
      queue: "bull:mail",
      waiting: 0,
      active: 0,
      failed: 0,
      oldest_waiting_ms: 0,
      ...figures,
    } as JobQueue),
  ];

  test.each([
    ["idle", {}, []],
    ["busy", { waiting: 50_000, active: 20, oldest_waiting_ms: 60_000 }, []],
    ["with failures", { failed: 3 }, ["failed"]],
    ["full", { full: true }, ["full"]],
    ["behind", { waiting: 5, oldest_waiting_ms: HOUR_MS }, ["backlog"]],
    ["behind for lack of a worker", { waiting: 5, oldest_waiting_ms: HOUR_MS, no_worker: true }, ["no_worker"]],
    ["behind because it is paused", { waiting: 5, oldest_waiting_ms: HOUR_MS, paused: true }, ["paused"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(troubles(figures).map(({ kind }) => kind)).toEqual([...kinds]);
  });

  test("that is the largest of a full shard is named, although BullMQ's adds leave no refusal", () => {
    const obstacles = mergeObstacles([{ ...NO_OBSTACLES, full_job_shards: ["bull:mail"] }]);
    expect(jobQueueTroubles({ queue: "bull:mail" } as JobQueue, { obstacles })).toMatchObject([{ kind: "refused" }]);
  });

  test.each([
    ["waiting", { waiting: 1, oldest_waiting_ms: 5 }],
    ["active", { active: 1 }],
    ["delayed", { oldest_waiting_ms: 5 }],
  ])("without a worker links to its %s jobs", (state, figures) => {
    expect(troubles({ ...figures, no_worker: true })[0]?.state).toBe(state);
  });
});

describe("a message queue", () => {
  const queue = (figures: Partial<Queue>) =>
    ({ queue: "q", ready: 0, delayed: 0, in_flight: 0, dead: 0, bytes: 0, receivers: 0, ...figures }) as Queue;
  const troubles = (figures: Partial<Queue>, facts: Partial<QueueFacts> = {}) =>
    queueTroubles(queue(figures), { obstacles: NO_OBSTACLES, holdsDeadLetters: false, ...facts });
  const old = { ready: 9, oldest_ready_ms: HOUR_MS };

  test.each([
    ["idle", {}, []],
    ["between two polls of its consumer", { ready: 9, oldest_ready_ms: 10_000 }, []],
    ["left alone", old, ["no_worker"]],
    ["worked too slowly", { ...old, in_flight: 4 }, ["backlog"]],
    ["rate-limited", { ...old, receivers: 1 }, ["backlog"]],
    ["pushed too slowly", { ...old, push: "throttled" }, ["backlog"]],
    ["pushed to a dead endpoint", { ...old, push: "down" }, ["webhook"]],
    ["paused", { ...old, paused: true }, ["paused"]],
    ["without room for a message like its others", { in_flight: 98, bytes: 99_176, max_bytes: 100_000 }, ["full"]],
    ["with room for one more", { in_flight: 97, bytes: 98_164, max_bytes: 100_000 }, []],
    ["full of dead letters", { dead: 10, max_messages: 10 }, ["full", "dead"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(troubles(figures).map(({ kind }) => kind)).toEqual([...kinds]);
  });

  test("whose consumer is between two receives has a worker", () => {
    const obstacles = { ...NO_OBSTACLES, attended_queues: ["q"] };
    expect(troubles({ ready: 9, oldest_ready_ms: 60_000 }, { obstacles })).toEqual([]);
  });

  test("that holds the dead letters of SQS needs no worker", () => {
    expect(troubles(old, { holdsDeadLetters: true })).toMatchObject([{ kind: "dead", state: "ready" }]);
  });

  test.each([
    [10, ["full"]],
    [11, []],
  ])("that has refused a batch of 10 is full while its limit is %d", (max_messages, kinds) => {
    const obstacles = refused({ subsystem: "queues", name: "q", reason: "queueMaxMessages", items: 10 });
    expect<string[]>(troubles({ in_flight: 1, max_messages }, { obstacles }).map(({ kind }) => kind)).toEqual(kinds);
  });

  test.each([
    [{ in_flight: 2, receivers: 1 }, { max_in_flight: 2 }, "only 2 messages in flight"],
    [{ receivers: 1 }, { rate_limit: 1, rate_interval_ms: HOUR_MS }, "only 1 per 1 h"],
    [{ in_flight: 2 }, { rate_limit: 1_000 }, "workers are busy"],
    [{ receivers: 1 }, {}, "their groups"],
  ])("with an old backlog, %j and %j names its cause", (figures, settings, cause) => {
    expect(troubles({ ...old, ...figures }, { settings } as QueueFacts)[0]?.detail).toContain(cause);
  });

  test.each([
    [30, 1_000, []],
    [1, HOUR_MS, []],
    [2, HOUR_MS, ["skipping"]],
  ])("whose schedule has skipped %d ticks of %d ms", (skipped, next_at_ms, kinds) => {
    const schedules = [{ schedule: "s", skipped, fired_at_ms: 0, next_at_ms }] as unknown as QueueFacts["schedules"];
    expect<string[]>(troubles({ in_flight: 1 }, { schedules }).map(({ kind }) => kind)).toEqual(kinds);
  });
});

describe("a topic", () => {
  const idle = { topic: "t", bytes: 0, max_bytes: 1_000, backlog_events: 100, backlog_bytes: 0, backlog_age_ms: 0 };

  test.each([
    ["idle", {}, []],
    ["at its limit with events that it may drop", { bytes: 1_000 }, []],
    ["briefly ahead of a subscription", { backlog_bytes: 500, backlog_age_ms: 60_000 }, []],
    ["long ahead of a subscription", { backlog_bytes: 1, backlog_age_ms: HOUR_MS }, ["backlog"]],
    ["nearly filled by a new backlog", { backlog_bytes: 801, backlog_age_ms: 2_000 }, ["nearly_full"]],
    ["overfilled by a burst that is being delivered", { backlog_bytes: 2_000, backlog_age_ms: 20 }, []],
    ["without room for an event like its others", { backlog_bytes: 995, backlog_age_ms: 2_000 }, ["full"]],
    ["nearly filled by an old backlog", { backlog_bytes: 801, backlog_age_ms: HOUR_MS }, ["nearly_full"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(topicTroubles({ ...idle, ...figures } as Topic).map(({ kind }) => kind)).toEqual([...kinds]);
  });

  test.each([
    [1_000, ["full"]],
    [2_000, []],
  ])("that has refused a large event is full while its limit is %d", (max_bytes, kinds) => {
    const obstacles = refused({ subsystem: "topics", name: "t", reason: "topicMaxBytes", bytes: 700 });
    const topic = { ...idle, max_bytes, backlog_bytes: 400, backlog_age_ms: 2_000 } as Topic;
    expect<string[]>(topicTroubles(topic, { obstacles }).map(({ kind }) => kind)).toEqual(kinds);
  });
});

describe("locks", () => {
  let serial = 0;
  const owner = (client: string) => `${client}~abcdefghijkl-${serial++}`;
  const lock = (name: string, holder: string, waiter: string, ms: number) => ({
    name,
    holders: [{ owner: owner(holder), held_for_ms: ms }],
    queue: [{ owner: owner(waiter), waiting_for_ms: ms }],
  });
  const troubles = (locks: Claims[], obstacles = NO_OBSTACLES) =>
    lockTroubles(locks, obstacles, findCycles(locks, obstacles));
  const kinds = (...locks: Claims[]) => troubles(locks).map(({ kind }) => kind);

  test.each([
    ["behind one holder", HOUR_MS, 5, 1],
    ["behind holders that change", 2_000, 5, 0],
    ["once", HOUR_MS, 1, 0],
  ])("waits that have timed out %s", (_, heldMs, count, found) => {
    const obstacles = refused({
      subsystem: "locks",
      name: "a",
      reason: "lock_held",
      count,
      first_ms: 50_000,
      last_ms: 1_000,
    });
    expect(troubles([{ ...lock("a", "x", "y", heldMs), queue: [] }], obstacles)).toHaveLength(found);
  });

  test("a cycle lists each of its waits in order", () => {
    const circle = [lock("a", "x", "y", 6_000), lock("b", "y", "z", 6_000), lock("c", "z", "x", 6_000)];
    expect(findCycles(circle, NO_OBSTACLES).map((cycle) => cycle.map((wait) => wait.lock))).toEqual([["a", "c", "b"]]);
  });

  test("a long wait needs attention, and a short one does not", () => {
    expect(troubles([lock("a", "x", "y", 29_000), lock("b", "x", "y", 31_000)])).toMatchObject([{ name: "b" }]);
  });

  test("a standby of an election may wait for good", () => {
    expect(kinds({ ...lock("a", "x", "y", HOUR_MS), election: true })).toEqual([]);
  });

  test("processes that wait in a circle may be deadlocked, but not one that only waits for them", () => {
    const circle = [lock("a", "x", "y", 6_000), lock("b", "y", "z", 6_000), lock("c", "z", "x", 6_000)];
    expect(kinds(...circle, lock("d", "x", "w", 6_000))).toEqual(["deadlock", "deadlock", "deadlock"]);
  });

  test("busy processes that briefly wait for each other are not", () => {
    expect(kinds(lock("a", "x", "y", 200), lock("b", "y", "x", 200))).toEqual([]);
  });

  test("neither are the tasks of one process", () => {
    expect(kinds(lock("a", "x", "x", 6_000))).toEqual([]);
  });
});

describe("a node", () => {
  const ids = ["node1", "node2", "node3"];
  const troubles = (statuses: object[], down: string[] = []) =>
    clusterTroubles({
      statuses: statuses.map((status, at) => ({
        node_id: ids[at],
        members: ids.map((id) => ({ node_id: id, connected: !down.includes(id) })),
        groups: [{ group: 0, leader: "node1", voters: ids }],
        ...status,
      })) as unknown as Status[],
      down: new Map(down.map((id) => [id, undefined])),
      ledgers: [],
    });

  test.each([
    [{ not_ready: ["it cannot serve shard 2"] }, "shard 2"],
    [{ clock_skew_ms: -4_000 }, "4 s behind"],
    [{ memory_short: true }, "memory"],
    [{ disk_missing_bytes: 2 ** 20 }, "1 MiB"],
    [{ descriptors_short: { limit: 256 } }, "descriptors"],
    [{ redis: [{ problems: ["no primary"] }] }, "no primary"],
  ])("with %j is unhealthy", (status, text) => {
    expect(troubles([{}, status])).toMatchObject([{ kind: "node", detail: expect.stringContaining(text) }]);
  });

  test("that two peers have found reverted is listed once", () => {
    const peer_notices = [{ node_id: "node3", reason: "reverted", message: "node3 has an older disk" }];
    expect(troubles([{ peer_notices }, { peer_notices }, {}])).toMatchObject([{ name: "node3" }]);
  });

  test("that follows another primary of Redis than its peer is named", () => {
    const following = (address: string) => ({
      redis: [{ topology: "sentinel", problems: [], primaries: [{ address, usable: true }] }],
    });
    expect(troubles([following("a:1"), following("b:1")])[0]?.detail).toContain("different primaries (a:1, b:1)");
  });

  test("that is down costs no quorum", () => {
    expect(troubles([{}, {}], ["node3"])).toMatchObject([{ kind: "node", name: "node3" }]);
  });

  test("that is alone has lost its quorum, even while it still leads", () => {
    expect(troubles([{}], ["node2", "node3"])[0]?.detail).toMatch(/lost its quorum.*node2, node3.*1 more node/);
  });
});

test("the refusals of several nodes add up", () => {
  const at = (last_ms: number) => refused({ subsystem: "stores", name: "s", reason: "maxStores", last_ms });
  const [trouble] = refusalTroubles(mergeObstacles([at(9_000), at(2_000)]), "stores");
  expect(trouble?.detail).toStartWith("2 requests refused, the last 2 s ago");
});
