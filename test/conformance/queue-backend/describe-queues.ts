import { afterAll, beforeAll, describe, test } from "bun:test";
import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";
import type { QueueSubject } from "./subject.ts";
import { TestQueue } from "./test-queue.ts";
import { topics } from "./topics.ts";

const TEST_TIMEOUT_MS = 60_000;

/** Runs the conformance tests against one subject. They mostly wait, so they run concurrently on separate queues. */
export function describeQueues(subject: QueueSubject): void {
  describe(subject.name, () => {
    let backend: QueueBackend | undefined;
    beforeAll(async () => {
      backend = await subject.open();
    }, TEST_TIMEOUT_MS);
    afterAll(async () => backend?.close());

    const run = `${Date.now().toString(36)}`;
    let queues = 0;
    for (const topic of topics) {
      if (topic.needs !== undefined && subject.lacks?.includes(topic.needs) === true) continue;
      describe(topic.name, () => {
        for (const [promise, prove] of Object.entries(topic.promises)) {
          const name = `conformance-${run}-${(queues += 1)}`;
          test.concurrent(
            promise,
            async () => {
              if (backend === undefined) throw new Error("the subject has not been opened");
              await prove(new TestQueue(backend, name));
            },
            TEST_TIMEOUT_MS,
          );
        }
      });
    }
  });
}
