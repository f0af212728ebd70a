/**
 * The same worker in three ways. A job's data lists what the handler does in each run. The default result is the number
 * of runs that the queue's worker has begun, which shows their order.
 */
import { once } from "node:events";
import { join } from "node:path";
import { DelayedError } from "bullmq";
import { acceptCancellations } from "../../../src/library/bullmq/index.ts";
import { connect, DeadLetterError, RetryLaterError } from "../../../src/library/client/index.ts";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { PYTHON_VARIABLES, pythonTools } from "../python/environments.ts";
import { projectRoot } from "../source-files.ts";
import { BullmqApp } from "./bullmq-app.ts";

export type Step =
  | { readonly do: "return" | "throw" | "deadLetter" | "awaitCancel" | "sum" }
  | { readonly do: "retryLater" | "putBack"; readonly ms: number };

/** Runs one worker on each queue, until it is disposed. */
export type StartWorkers = (url: string, queues: readonly string[]) => AsyncDisposable;

class Script {
  total = 0;
  private readonly runs = new Map<string, number>();

  next({ id = "", data }: { readonly id?: string | undefined; readonly data: readonly Step[] }): Step {
    const run = this.runs.get(id) ?? 0;
    this.runs.set(id, run + 1);
    this.total++;
    return data[run]!;
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);

export const bullmqWorkers: StartWorkers = (url, queues) => {
  const app = new BullmqApp(connect(url));
  for (const queue of queues) {
    const script = new Script();
    const worker = app.worker(
      async (job, token, signal) => {
        const step = script.next(job);
        if (step.do === "throw") throw new Error("broken");
        if (step.do === "deadLetter") throw new DeadLetterError("hopeless");
        if (step.do === "retryLater") throw new RetryLaterError("busy", { delayMs: step.ms });
        if (step.do === "putBack") {
          await job.moveToDelayed(Date.now() + step.ms, token);
          throw new DelayedError();
        }
        if (step.do === "awaitCancel") {
          if (!signal!.aborted) await once(signal!, "abort");
          throw new Error(signal!.reason);
        }
        return step.do === "sum" ? sum(Object.values(await job.getChildrenValues<number>())) : script.total;
      },
      {},
      queue,
    );
    acceptCancellations(worker);
  }
  return app;
};

export const pythonWorkers: StartWorkers = (url, queues) =>
  Bun.spawn([pythonTools.program("python"), join(projectRoot, "test/python/scripted_worker.py"), ...queues], {
    env: { ...cleanEnvironment(), ...PYTHON_VARIABLES, MUFAKAT_URL: url },
    stdin: "pipe",
  });

export const httpWorkers: StartWorkers = (url, queues) => {
  const stop = new AbortController();
  const running = queues.map((queue) =>
    workOverHttp(`${url}/job-queue/${queue}`, stop.signal).catch((error: unknown) => {
      if (!stop.signal.aborted) throw error;
    }),
  );
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await Promise.all(running);
    },
  };
};

async function workOverHttp(base: string, signal: AbortSignal): Promise<never> {
  const send = async (path: string, body?: object) => {
    const response = await fetch(
      base + path,
      body ? { method: "POST", body: JSON.stringify(body), signal } : { signal },
    );
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return JSON.parse(text);
  };
  for (const script = new Script(); ;) {
    const [job] = (await send("/claim", { wait: 20 })).jobs;
    if (job === undefined) continue;
    const path = `/jobs/${encodeURIComponent(job.id)}`;
    const report = (verb: string, fields: object = {}) => send(`${path}/${verb}`, { token: job.token, ...fields });
    const step = script.next(job);
    if (step.do === "throw") await report("fail", { reason: "broken" });
    else if (step.do === "deadLetter") await report("fail", { reason: "hopeless", retry: false });
    else if (step.do === "retryLater") await report("fail", { reason: "busy", delay: step.ms / 1000 });
    else if (step.do === "putBack") await report("release", { delay: step.ms / 1000 });
    else if (step.do === "awaitCancel") {
      const reason = await eventually(async () => (await report("extend")).reason, { what: "the cancellation" });
      await report("fail", { reason });
    } else if (step.do === "sum") {
      const { children } = await send(`${path}/children`);
      await report("complete", { result: sum(children.map(({ result }: { result: number }) => result)) });
    } else await report("complete", { result: script.total });
  }
}
