/**
 * A job passes through the same states at the same times, whether a BullMQ Worker, Python or plain HTTP runs it. The
 * delays are minutes long, and the test promotes each job once it has seen its due time.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  type Cluster,
  connect,
  type FlowChild,
  type JobOptions,
  type JobQueue,
  type JobRef,
} from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { bullmqWorkers, httpWorkers, pythonWorkers, type Step } from "../../support/jobs/scripted-workers.ts";
import { has } from "../../support/needs.ts";

type Jobs = JobQueue<readonly Step[], number>;
type Scenario = readonly [name: string, run: (jobs: Jobs) => Promise<string[]>, expected: string[]];

const MINUTE_MS = 60_000;
const RETURN: Step = { do: "return" };
const THROW: Step = { do: "throw" };
const TEN_MINUTES = { delayMs: 10 * MINUTE_MS };

const minutes = (ms: number): number => Math.round(ms / MINUTE_MS);

function reach(jobs: Jobs, ref: JobRef, states: RegExp) {
  const read = async () => {
    const job = await jobs.get(ref);
    return job !== undefined && states.test(job.state) && job;
  };
  return eventually(read, { what: `a job that is ${states.source}` });
}

/** Follows a job to its end. @returns a line for each delay and for the end, with the attempts that it has spent */
async function follow(jobs: Jobs, ref: JobRef): Promise<string[]> {
  const job = await reach(jobs, ref, /delayed|completed|failed/);
  const spent = `${job.attemptsMade} spent`;
  if (job.state === "completed") return [`completed with ${job.result}, ${spent}`];
  // Python puts the exception's type before its message.
  if (job.state === "failed") return [`failed with ${job.reason?.replace(/^\w+Error: /, "")}, ${spent}`];
  await jobs.promote(job);
  const delay = minutes(job.dueAtMs! - (job.startedAtMs ?? job.addedAtMs));
  return [`delayed ${delay} min, ${spent}`, ...(await follow(jobs, ref))];
}

function single(steps: Step[], options: JobOptions = {}): Scenario[1] {
  return async (jobs) => follow(jobs, await jobs.add("job", steps, options));
}

function flow(...children: Omit<FlowChild, "name">[]): Scenario[1] {
  const named = children.map((child) => ({ ...child, name: "child" }));
  return async (jobs) => follow(jobs, await jobs.addFlow({ name: "parent", data: [{ do: "sum" }], children: named }));
}

const SCENARIOS: readonly Scenario[] = [
  ["retries without a backoff", single([THROW, THROW, RETURN], { attempts: 3 }), ["completed with 3, 3 spent"]],
  [
    "a fixed backoff",
    single([THROW, THROW, THROW], { attempts: 3, backoff: { type: "fixed", ...TEN_MINUTES } }),
    ["delayed 10 min, 1 spent", "delayed 10 min, 2 spent", "failed with broken, 3 spent"],
  ],
  [
    "an exponential backoff",
    single([THROW, THROW, THROW, RETURN], { attempts: 4, backoff: { type: "exponential", ...TEN_MINUTES } }),
    ["delayed 10 min, 1 spent", "delayed 20 min, 2 spent", "delayed 40 min, 3 spent", "completed with 4, 4 spent"],
  ],
  [
    "a backoff with jitter",
    async (jobs) => {
      const lines = await single([THROW, RETURN], { attempts: 2, backoff: { delayMs: 9 * MINUTE_MS, jitter: 1 / 3 } })(
        jobs,
      );
      return lines.map((line) => line.replace(/ [6-9] min/, " 6 to 9 min"));
    },
    ["delayed 6 to 9 min, 1 spent", "completed with 2, 2 spent"],
  ],
  ["a dead-letter error", single([{ do: "deadLetter" }], { attempts: 5 }), ["failed with hopeless, 1 spent"]],
  [
    "a retry-later error",
    single(
      [
        { do: "retryLater", ms: 7 * MINUTE_MS },
        { do: "retryLater", ms: MINUTE_MS },
      ],
      { attempts: 2, backoff: TEN_MINUTES },
    ),
    ["delayed 7 min, 1 spent", "failed with busy, 2 spent"],
  ],
  [
    "putting a job back",
    single([{ do: "putBack", ms: 3 * MINUTE_MS }, { do: "putBack", ms: 5 * MINUTE_MS }, RETURN]),
    ["delayed 3 min, 0 spent", "delayed 5 min, 0 spent", "completed with 3, 1 spent"],
  ],
  ["a long delay", single([RETURN], TEN_MINUTES), ["delayed 10 min, 0 spent", "completed with 1, 1 spent"]],
  [
    "a delay that passes",
    async (jobs) => {
      const job = await reach(jobs, await jobs.add("job", [RETURN], { delayMs: 500 }), /completed/);
      return [job.startedAtMs! - job.addedAtMs >= 500 ? "not early" : "early"];
    },
    ["not early"],
  ],
  [
    "priorities",
    async (jobs) => {
      const added = await jobs.addBatch([2, 1, 0].map((priority) => ({ name: "job", data: [RETURN], priority })));
      return (await Promise.all(added.map((job) => follow(jobs, job)))).flat();
    },
    ["completed with 3, 1 spent", "completed with 2, 1 spent", "completed with 1, 1 spent"],
  ],
  [
    "a scheduler's job",
    async (jobs) => {
      const options = { everyMs: 60 * MINUTE_MS, data: [THROW, RETURN], attempts: 2, backoff: TEN_MINUTES };
      const first = await jobs.setScheduler("hourly", options);
      await eventually(async () => (await jobs.get(first.nextJob))?.attemptsMade === 1, { what: "the first attempt" });
      const lines = await follow(jobs, first.nextJob);
      const [scheduler] = await jobs.schedulers();
      return [...lines, `job ${scheduler?.iterations} is due ${scheduler!.nextAtMs - first.nextAtMs} ms later`];
    },
    ["delayed 10 min, 1 spent", "completed with 2, 2 spent", "job 2 is due 3600000 ms later"],
  ],
  [
    "a flow",
    flow({ data: [RETURN] }, { data: [RETURN] }, { data: [THROW], onFailure: "ignore" }),
    ["completed with 3, 1 spent"],
  ],
  [
    "a flow whose child fails its parent",
    async (jobs) =>
      (await flow({ id: "a", data: [THROW], onFailure: "fail" })(jobs)).map((line) => line.replace(jobs.name, "Q")),
    ["failed with child bull:Q:a failed, 1 spent"],
  ],
  [
    "a cancellation",
    async (jobs) => {
      const job = await reach(jobs, await jobs.add("job", [{ do: "awaitCancel" }], { attempts: 3 }), /active/);
      await jobs.cancel(job, { reason: "withdrawn" });
      return follow(jobs, job);
    },
    ["failed with withdrawn, 1 spent"],
  ],
];

let nodes: ProcessCluster;
let cluster: Cluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  cluster = connect(nodes.url("node1"));
});
afterAll(async () => {
  await cluster?.close();
  await nodes?.[Symbol.asyncDispose]();
});

for (const [kind, start] of Object.entries({ BullMQ: bullmqWorkers, Python: pythonWorkers, HTTP: httpWorkers })) {
  describe.if(kind !== "Python" || has("python tools"))(`with a worker of ${kind}`, () => {
    const queueOf = (name: string): string => `${kind}-${name.replaceAll(/\W/g, "-")}`;
    let workers: AsyncDisposable;
    beforeAll(() => {
      workers = start(
        nodes.url("node1"),
        SCENARIOS.map(([name]) => queueOf(name)),
      );
    });
    afterAll(() => workers[Symbol.asyncDispose]());

    test.each(SCENARIOS)("%s", async (name, run, expected) => {
      expect(await run(cluster.jobQueue(queueOf(name)))).toEqual(expected);
    });
  });
}
