import { describe, expect, test } from "bun:test";
import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";
import { localQueues } from "../../support/queues/local-queues.ts";
import { alteredBackend } from "./altered-backend.ts";
import { brokenControlling } from "./broken/controlling.ts";
import { brokenDelivering } from "./broken/delivering.ts";
import { brokenPublishing } from "./broken/publishing.ts";
import { TIMEOUT_MS, TestQueue } from "./test-queue.ts";
import type { Topic } from "./topic.ts";
import { topics } from "./topics.ts";

const brokenBackends = [...brokenPublishing, ...brokenDelivering, ...brokenControlling];
/** Short, because these waits are expected to time out. */
const SHORT_TIMEOUT_MS = 2_000;
const TEST_TIMEOUT_MS = 60_000;

/** @returns the name of the topic's first test to fail, if any */
function firstBroken(topic: Topic, backend: QueueBackend, deadlineMs: number): Promise<string | undefined> {
  const { promise: found, resolve } = Promise.withResolvers<string | undefined>();
  const proofs = Object.entries(topic.promises).map(([promise, prove], i) =>
    prove(new TestQueue(backend, `${topic.name} ${i + 1}`, deadlineMs)).catch(() => resolve(promise)),
  );
  void Promise.all(proofs).then(() => resolve(undefined));
  return found;
}

test.concurrent(
  "the suite passes on a correct backend",
  async () => {
    const right = localQueues();
    const backend = alteredBackend(right, {});
    const found = await Promise.all(topics.map((topic) => firstBroken(topic, backend, TIMEOUT_MS)));
    expect(found.filter((promise) => promise !== undefined)).toEqual([]);
    await right.close();
  },
  TEST_TIMEOUT_MS,
);

describe("the suite catches a backend that", () => {
  for (const { name, caughtBy, changes } of brokenBackends) {
    test.concurrent(
      name,
      async () => {
        const right = localQueues();
        const backend = alteredBackend(right, changes(right));
        const found = await Promise.all(caughtBy.map((topic) => firstBroken(topic, backend, SHORT_TIMEOUT_MS)));
        expect(caughtBy.filter((_, i) => found[i] === undefined).map((topic) => topic.name)).toEqual([]);
        await right.close();
      },
      TEST_TIMEOUT_MS,
    );
  }
});

test("every topic catches at least one fault", () => {
  const catching = new Set(brokenBackends.flatMap(({ caughtBy }) => caughtBy));
  expect(topics.filter((topic) => !catching.has(topic)).map(({ name }) => name)).toEqual([]);
});
