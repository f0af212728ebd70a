import { describe, expect, test } from "bun:test";
import { jobQueueConcerns, lockConcerns, messageQueueConcerns, topicConcerns } from "../../../src/ui/data/attention.ts";
import { faultsOf } from "../../../src/ui/data/faults.ts";
import type { JobQueue, Topic } from "../../../src/ui/data/listings.ts";
import type { View } from "../../../src/ui/data/live.ts";
import type { Queue } from "../../../src/ui/data/queue-history.ts";

const HOUR_MS = 3_600_000;

describe("a job queue", () => {
  const concerns = (figures: Partial<JobQueue>) => [
    ...jobQueueConcerns({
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
    ["behind for lack of a worker", { waiting: 5, oldest_waiting_ms: HOUR_MS, no_worker: true }, ["noWorker"]],
    ["behind because it is paused", { waiting: 5, oldest_waiting_ms: HOUR_MS, paused: true }, ["paused"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(concerns(figures).map(({ kind }) => kind)).toEqual([...kinds]);
  });

  test.each([
    ["waiting", { waiting: 1, oldest_waiting_ms: 5 }],
    ["active", { active: 1 }],
    ["delayed", { oldest_waiting_ms: 5 }],
  ])("without a worker links to its %s jobs", (state, figures) => {
    expect(concerns({ ...figures, no_worker: true })[0]?.place).toEqual({ page: "jobs", name: "bull:mail", state });
  });
});

describe("a message queue", () => {
  const queue = (figures: Partial<Queue>) =>
    ({ queue: "q", ready: 0, delayed: 0, in_flight: 0, dead: 0, bytes: 0, receivers: 0, ...figures }) as Queue;
  const old = { ready: 9, oldest_ready_ms: HOUR_MS };

  test.each([
    ["idle", {}, []],
    ["between two polls of its consumer", { ready: 9, oldest_ready_ms: 10_000 }, []],
    ["left alone", old, ["noWorker"]],
    ["worked too slowly", { ...old, in_flight: 4 }, ["backlog"]],
    ["rate-limited", { ...old, receivers: 1 }, ["backlog"]],
    ["pushed too slowly", { ...old, push: "throttled" }, ["backlog"]],
    ["pushed to a dead endpoint", { ...old, push: "down" }, ["webhook"]],
    ["paused", { ...old, paused: true }, ["paused"]],
    ["without room for a message like its others", { in_flight: 98, bytes: 99_176, max_bytes: 100_000 }, ["full"]],
    ["with room for one more", { in_flight: 97, bytes: 98_164, max_bytes: 100_000 }, []],
    ["full of dead letters", { dead: 10, max_messages: 10 }, ["full", "dead"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(messageQueueConcerns([queue(figures)]).map(({ kind }) => kind)).toEqual([...kinds]);
  });

  test("that holds the dead letters of SQS needs no worker", () => {
    const found = messageQueueConcerns([queue({ dead_letter_queue: "dlq" }), queue({ queue: "dlq", ...old })]);
    expect(found).toMatchObject([{ kind: "dead", place: { name: "dlq", state: "ready" } }]);
  });
});

describe("a topic", () => {
  const idle = { topic: "t", bytes: 0, max_bytes: 1_000, backlog_events: 0, backlog_bytes: 0, backlog_age_ms: 0 };

  test.each([
    ["idle", {}, []],
    ["at its limit with events that it may drop", { bytes: 1_000 }, []],
    ["briefly ahead of a subscription", { backlog_bytes: 500, backlog_age_ms: 60_000 }, []],
    ["long ahead of a subscription", { backlog_bytes: 1, backlog_age_ms: HOUR_MS }, ["backlog"]],
    ["nearly filled by a new backlog", { backlog_bytes: 801 }, ["nearlyFull"]],
    ["nearly filled by an old backlog", { backlog_bytes: 801, backlog_age_ms: HOUR_MS }, ["nearlyFull"]],
  ] as const)("that is %s", (_, figures, kinds) => {
    expect(topicConcerns({ ...idle, ...figures } as Topic).map(({ kind }) => kind)).toEqual([...kinds]);
  });
});

describe("locks", () => {
  let serial = 0;
  const owner = (client: string) => `${client}~abcdefghijkl-${serial++}`;
  const lock = (name: string, holder: string, waiter: string, ms: number) => ({
    name,
    holders: [{ owner: owner(holder) }],
    queue: [{ owner: owner(waiter), waiting_for_ms: ms }],
  });
  const kinds = (...locks: Parameters<typeof lockConcerns>[0]) => lockConcerns(locks).map(({ kind }) => kind);

  test("a long wait needs attention, and a short one does not", () => {
    expect(lockConcerns([lock("a", "x", "y", 29_000), lock("b", "x", "y", 31_000)])).toMatchObject([{ name: "b" }]);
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
  const faults = (...statuses: object[]) => {
    const members = statuses.map((status, at) => ({
      id: `node${at + 1}`,
      state: "up",
      facts: {},
      feed: { figures: { cluster: { members: [], groups: [], ...status } } },
    }));
    return faultsOf({ members, groups: [] } as unknown as View);
  };

  test.each([
    [{ not_ready: ["it cannot serve shard 2"] }, "shard 2"],
    [{ clock_skew_ms: -4_000 }, "4 s behind"],
    [{ memory_short: true }, "memory"],
    [{ disk_missing_bytes: 2 ** 20 }, "1 MiB"],
    [{ descriptors_short: { limit: 256 } }, "descriptors"],
    [{ redis: [{ problems: ["no primary"] }] }, "no primary"],
  ])("with %j is unhealthy", (status, text) => {
    expect(faults({}, status)).toEqual([{ subject: "node2", text: expect.stringContaining(text) }]);
  });

  test("that two peers have found reverted is listed once", () => {
    const peer_notices = [{ node_id: "node3", reason: "reverted", message: "node3 has an older disk" }];
    expect(faults({ peer_notices }, { peer_notices }, {})).toMatchObject([{ subject: "node3" }]);
  });
});
