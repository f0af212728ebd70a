/** Tests which requests the check for late writes covers, and that a wait for memory does not bypass it (rule Q5). */
import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { Connection, type ConnectionDependencies } from "../../../../routes/connection/connection.ts";
import { runCacheBatch } from "../../../../src/api/cache/batch.ts";
import { deleteEntry, writeEntry } from "../../../../src/api/cache/entries.ts";
import { ApiError } from "../../../../src/api/errors.ts";
import { executeJobs } from "../../../../src/api/jobs.ts";
import { releaseLock } from "../../../../src/api/locks.ts";
import type { Operation } from "../../../../src/api/operation.ts";
import { resetRate, takeRate } from "../../../../src/api/rate-limits.ts";
import { releasePermits } from "../../../../src/api/semaphores.ts";
import { actions } from "../../../../src/api/sqs/actions.ts";
import { encodeAckToken } from "../../../../src/api/ack-token.ts";
import { JobShards } from "../../../../src/node/server/features/jobs/job-shards.ts";
import { settleActions } from "../../../../src/node/server/features/sqs/settle.ts";
import { systemClock } from "../../../../src/node/io/clocks.ts";
import { Stalls } from "../../../../src/node/server/plumbing/dispatch/stalls.ts";
import { Dispatcher } from "../../../../src/node/server/plumbing/dispatch/dispatcher.ts";
import { Intake } from "../../../../src/node/server/plumbing/memory/intake.ts";
import { eventually } from "../../../support/eventually.ts";

const MIB = 2 ** 20;

let clock: { mockRestore(): void } | undefined;
afterEach(() => clock?.mockRestore());

function overwrites({ overwrites: declared }: Operation, input: object): boolean {
  return declared === true || declared?.(input as never) === true;
}

/** A connection whose node has no room at first. It holds 8 MiB, and works on 1 MiB at a time. */
function throttled(run: (stalls: Stalls) => object = () => ({})) {
  const intake = new Intake("node1", 64 * MIB, () => {});
  intake.follow("collecting");
  const applied: unknown[] = [];
  const statuses = new Map<number, number>();
  const bodies = new Map<number, unknown>();
  const stalls = new Stalls(systemClock);
  const dispatcher = new Dispatcher({
    stalls,
    intake,
    run: ((_: unknown, input: { key?: string }) => (applied.push(input.key), run(stalls))) as never,
  });
  const statistics = dispatcher.statistics.route("WS", "test");
  const endpoints = new Map(
    [writeEntry, deleteEntry, runCacheBatch].map((operation) => [
      operation.name,
      { operation, statistics, attributes: {}, segments: [], print: JSON.stringify },
    ]),
  );
  /** What the client has sent and the node has not read. */
  const unread: (() => void)[] = [];
  const socket = {
    isPaused: false,
    answersPings: true,
    send(frame: string) {
      for (const [id, status, body] of JSON.parse(frame) as [number, number, unknown][]) {
        statuses.set(id, status);
        bodies.set(id, body);
      }
      return 1;
    },
    close() {},
    pause: () => void (socket.isPaused = true),
    resume() {
      socket.isPaused = false;
      readSlowly();
    },
    ping(payload: string) {
      if (socket.answersPings) unread.push(() => connection.ponged(payload));
      readSlowly();
    },
  };
  const readSlowly = (): void =>
    void setTimeout(() => {
      if (socket.isPaused || unread.length === 0) return;
      unread.shift()!();
      readSlowly();
    }, 10);
  const host = { dispatcher, endpoints, greeting: new Set(), beforeFlush: setImmediate, join() {}, leave() {} };
  const connection = new Connection(socket, host as unknown as ConnectionDependencies, false);
  connection.received('{"version":1}');
  const send = (...request: unknown[]): void => {
    const deliver = (): void => connection.received(JSON.stringify([request]));
    if (socket.isPaused) unread.push(deliver);
    else deliver();
  };
  return {
    intake,
    applied,
    bodies,
    socket,
    send,
    write: (id: number, bytes: number) => send(id, writeEntry.name, { key: `k${id}`, data: "x".repeat(bytes) }),
    makeRoomAfter: (ms: number): void => {
      const now = performance.now.bind(performance);
      clock = spyOn(performance, "now").mockImplementation(() => now() + ms);
      intake.follow("none");
    },
    replies: async (count: number): Promise<number[]> => {
      await eventually(() => statuses.size === count, { what: "the replies" });
      return [...statuses].sort(([a], [b]) => a - b).map(([, status]) => status);
    },
  };
}

test.each([
  [true, "could undo a later one"],
  [false, "No leader"],
])("a write that is not proposed, after a stall (%p), is refused with: %s", async (isStalled, message) => {
  const { intake, send, bodies, replies } = throttled((stalls) => {
    if (isStalled) stalls.missed("excluded");
    throw new ApiError("no_leader");
  });
  intake.follow("none");
  send(1, deleteEntry.name, { key: "k" });
  await replies(1);
  expect(JSON.stringify(bodies.get(1))).toContain(message);
});

describe("a write that has waited for memory", () => {
  test("is dropped if its cancel lies behind megabytes, and the other writes run in order", async () => {
    const { intake, applied, send, write, makeRoomAfter, replies } = throttled();
    write(1, 5_000);
    send(2, deleteEntry.name, { key: "k2" });
    for (const id of [3, 4, 5, 6, 7, 8]) write(id, 900_000);
    for (const id of [1, 2, 7]) send(id, "cancel");
    makeRoomAfter(200);
    expect(await replies(8)).toEqual([503, 503, 200, 200, 200, 200, 503, 200]);
    expect([applied, intake.bytes]).toEqual([["k3", "k4", "k5", "k6", "k8"], 0]);
  });

  test("is dropped too if the node cannot hold all that lies before the cancel", async () => {
    const { intake, applied, send, write, makeRoomAfter, replies } = throttled();
    for (let id = 1; id <= 16; id++) write(id, 900_000);
    send(1, "cancel");
    makeRoomAfter(200);
    const statuses = await replies(16);
    expect([statuses[0], applied.includes("k1"), statuses.includes(429), intake.bytes]).toEqual([503, false, true, 0]);
  });

  test("is refused, and frees its room, if the client answers no ping", async () => {
    const { intake, applied, socket, write, makeRoomAfter, replies } = throttled();
    socket.answersPings = false;
    write(1, 5_000);
    makeRoomAfter(200);
    expect([await replies(1), applied, intake.bytes]).toEqual([[503], [], 0]);
  }, 30_000);
});

test("a large batch that only reads does not wait for memory", async () => {
  const { socket, send, replies } = throttled();
  const operations = Array.from({ length: 50 }, (_, n) => ({ op: "get", key: `${n}`.padEnd(200, "k") }));
  send(1, runCacheBatch.name, { operations });
  expect([socket.isPaused, await replies(1)]).toEqual([false, [200]]);
});

test.each([releaseLock, releasePermits])(
  "$name is never late for an owner that a client has generated",
  (operation) => {
    const generated = ["web-1:4711~1f0k3j9x2ab9zq81m4c7d0-27"];
    const chosen = [
      undefined,
      "a",
      "worker-1",
      "web~worker-1",
      "paymentsreconciliation-1",
      "aksnodepool1vmss000000-812",
    ];
    expect(generated.filter((owner) => overwrites(operation, { owner }))).toEqual([]);
    expect(chosen.filter((owner) => !overwrites(operation, { owner }))).toEqual([]);
  },
);

test("a take can be late because it could undo a reset, and a reset because it could undo a take", () => {
  expect([takeRate, resetRate].map((operation) => overwrites(operation, {}))).toEqual([true, true]);
});

test("job commands can be late if they could undo a later one, but not a worker's commands", () => {
  const canBeLate = (type: string): boolean => overwrites(executeJobs, { commands: [{ type }] });
  expect(["pause", "sweep", "obliterate", "remove", "setData", "setScheduler"].every(canBeLate)).toBe(true);
  expect(["add", "claim", "extend", "finish", "unclaim", "log"].filter(canBeLate)).toEqual([]);
  expect(overwrites(executeJobs, { commands: [{ type: "setData" }, { type: "extend" }] })).toBe(true);
});

describe("the sender reaches the place where the change may wait", () => {
  const sender = { isLate: false };

  test("for job commands", async () => {
    const seen: unknown[] = [];
    const submit = async (_: unknown, options: unknown) => (seen.push(options), { type: "jobs", bytes: [] });
    const shard = { machine: { onChanged() {} }, featureLevel: () => Infinity, client: { submit } };
    await new JobShards([shard as never], systemClock)
      .execute({ prefix: "bull", commands: [] }, { sender })
      .catch(() => {});
    expect(seen).toMatchObject([{ sender }]);
  });

  test("for a change of visibility through SQS", async () => {
    const seen: unknown[] = [];
    const settle = async (...given: unknown[]) => (seen.push(given[3]), ["extended"]);
    const handlers = new Map<unknown, (input: object, context: object) => unknown>();
    const queues = { recent() {}, store: { backend: { settle } } };
    settleActions(((action: unknown, handler: never) => handlers.set(action, handler)) as never, queues as never);
    const ReceiptHandle = encodeAckToken({ queue: "q", shard: 0, message: 1, attempt: 1, nonce: 1 } as never);
    const change = { ReceiptHandle, VisibilityTimeout: 0 };
    await handlers.get(actions.ChangeMessageVisibility)!({ queue: "q", ...change }, { sender });
    const entries = [{ Id: "a", ...change }];
    await handlers.get(actions.ChangeMessageVisibilityBatch)!({ queue: "q", entries }, { sender });
    expect(seen).toEqual([{ sender }, { sender }]);
  });
});
