import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { QueueStatistics } from "../../../../src/core/queue/types.ts";
import { NO_BOUNDS } from "../../../../src/core/queue/bounds.ts";
import { viewOf } from "../../../../src/core/queue/views.ts";
import { Exposition } from "../../../../src/node/server/plumbing/telemetry/exposition.ts";
import { addQueues } from "../../../../src/node/server/features/queues/metrics/queue-metrics.ts";
import { redisSource } from "../../../../src/node/server/features/queues/metrics/queue-sources.ts";
import { QueueSurvey } from "../../../../src/node/server/features/queues/metrics/queue-survey.ts";
import { samplesOf, valuesOf } from "../../../support/telemetry/metrics-text.ts";

function queue(name: string, figures: Partial<QueueStatistics> = {}): QueueStatistics {
  return {
    ...viewOf({ defaultBounds: NO_BOUNDS }, name, undefined),
    oldestReadyMs: undefined,
    ...figures,
  };
}

const busy = Array.from({ length: 300 }, (_, i) => queue(`busy${100 + i}`, { ready: 100 + i, oldestReadyMs: 5 }));

function surveyOver(queues: QueueStatistics[]) {
  const store = {
    calls: 0,
    nowMs: 0,
    gate: (): Promise<void> => Promise.resolve(),
    async list({ after, limit }: { after: string; limit: number }) {
      store.calls++;
      await store.gate();
      return queues.filter((each) => each.queue > after).slice(0, limit);
    },
  };
  return { store, survey: new QueueSurvey(redisSource(store), 3, () => store.nowMs) };
}

test("busy queues hide neither a stuck message nor dead letters", async () => {
  const { survey } = surveyOver([
    ...busy,
    queue("failing", { dead: 1 }),
    queue("stuck", { ready: 1, oldestReadyMs: 9e6 }),
  ]);
  await survey.refresh();
  expect(await survey.report()).toMatchObject({
    queues: [{ queue: "stuck" }, { queue: "busy399" }, { queue: "failing" }],
    omitted: 299,
  });
});

test("only scrapes start surveys, which pause and never overlap if there are many queues", async () => {
  const { survey, store } = surveyOver(busy);
  expect(store.calls).toBe(0);
  await survey.refresh();
  store.calls = 0;
  await survey.report();
  expect(store.calls).toBe(0);
  store.gate = () => new Promise(() => {});
  for (store.nowMs of [15_000, 30_000]) expect((await survey.report())?.ageMs).toBe(store.nowMs);
  expect(store.calls).toBe(1);
  store.nowMs = 400_000;
  expect(await survey.report()).toBeUndefined();
});

test("a failed survey withdraws the figures until the next success", async () => {
  const { survey, store } = surveyOver([queue("empty")]);
  for (const works of [true, false, true]) {
    store.gate = () => (works ? Promise.resolve() : Promise.reject(new Error("down")));
    expect((await survey.report())?.queues.length).toBe(works ? 1 : undefined);
  }
});

test("any queue name stays one label value", async () => {
  const unit = fc.constantFrom('"', "\\", "\n", "n", "} 1", "# EOF", ",a=", "😀", "\u001b[2J", "<b>", "$&");
  const property = fc.property(fc.string({ unit }), (name) => {
    const page = new Exposition("openmetrics");
    addQueues(page, { queues: [queue(name, { ready: 7 })], omitted: 0, ageMs: 0 }, () => true);
    expect(valuesOf(samplesOf(page.finish()), "mufakat_queue_ready_messages", { queue: name })).toEqual([7]);
  });
  await fc.assert(property);
});
