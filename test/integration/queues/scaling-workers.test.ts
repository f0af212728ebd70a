/** Sends the requests of the KEDA scalers in docs/guides/scaling-workers.md to real nodes. KEDA itself does not run. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { runInNewContext } from "node:vm";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import type { JobCommand } from "../../../src/core/jobs/commands.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { add, claim, commands, finish } from "../../support/jobs/sample-jobs.ts";

interface ScaledObject {
  readonly kind: string;
  readonly spec: {
    readonly advanced: { readonly scalingModifiers: { readonly formula: string } };
    readonly triggers: readonly {
      readonly name: string;
      readonly metadata: { readonly url: string; readonly authMode: string; readonly valueLocation: string };
    }[];
  };
}

const HOUR_MS = 3_600_000;
const page = readPage("docs/guides/scaling-workers.md");
const [messages, jobs] = [...page.matchAll(/```yaml\n(.*?)```/gs)]
  .map(([, text = ""]) => Bun.YAML.parse(text) as ScaledObject)
  .filter(({ kind }) => kind === "ScaledObject") as [ScaledObject, ScaledObject];

let nodes: ProcessCluster;
let cluster: Cluster;
let token: string;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3, secure: true, flags: SLOW_HEARTBEATS });
  for (const id of nodes.ids) await nodes.ready(id);
  cluster = connect(nodes.url("node1"), nodes.credentials);
  const words = /\$\(mufakat (.*)\)/.exec(page)![1]!.split(" ");
  const env = { MUFAKAT_URL: nodes.url("node1"), MUFAKAT_CA: nodes.caFile, MUFAKAT_TOKEN: nodes.adminToken };
  token = (await Bun.$`${[...nodes.program, ...words]}`.env(env).text()).trim();
}, 120_000);

afterAll(async () => {
  await cluster.close();
  await nodes[Symbol.asyncDispose]();
});

/** Evaluates the part of GJSON that the page uses. */
function valueAt(reply: unknown, path: string): unknown {
  const withDefault = /^\[(.*),!0\]\.0$/.exec(path)?.[1];
  if (withDefault !== undefined) return valueAt(reply, withDefault) ?? 0;
  return path.split("|").reduce<unknown>((value, step) => {
    if (step === "[@this]") return [value];
    const [, field, wanted, all] = /^#\((\w+)==(.*)\)(#?)$/.exec(step) ?? [];
    if (field === undefined) return (value as Record<string, unknown> | undefined)?.[step];
    const matches = (value as Record<string, unknown>[]).filter((item) => JSON.stringify(item[field]) === wanted);
    return all === "#" ? matches : matches[0];
  }, reply);
}

async function readBacklog({ spec }: ScaledObject, id: string): Promise<unknown> {
  const values: Record<string, unknown> = {};
  for (const { name, metadata } of spec.triggers) {
    const { pathname, search } = new URL(metadata.url);
    const headers = bearerHeaders(metadata.authMode === "bearer" ? token : undefined);
    const response = await fetch(nodes.url(id) + pathname + search, { headers, tls: { ca: nodes.ca! } });
    expect(response.status).toBe(200);
    values[name] = valueAt(await response.json(), metadata.valueLocation);
    expect(values[name]).toBeNumber();
  }
  return runInNewContext(spec.advanced.scalingModifiers.formula, { ...values, min: Math.min, max: Math.max });
}

/** The Service may choose any node, so all must agree. */
async function expectBacklog(scaled: ScaledObject, expected: number, when: string): Promise<void> {
  let found: unknown[] = [];
  const agree = async (): Promise<boolean> => {
    found = await Promise.all(nodes.ids.map((id) => readBacklog(scaled, id)));
    return found.every((backlog) => backlog === expected);
  };
  await eventually(agree, { what: () => `a backlog of ${expected} ${when}, not ${JSON.stringify(found)}` });
}

test("the backlog of messages counts those that need a worker", async () => {
  const orders = cluster.queue("orders");
  await expectBacklog(messages, 0, "before the queue exists");
  await orders.publish(1, { delayMs: HOUR_MS });
  await expectBacklog(messages, 0, "before a message is due");
  await orders.publish(2, { delayMs: 200 });
  await expectBacklog(messages, 1, "once a message is due");
  await orders.publish(3);
  await orders.publish(4, { priority: 1 });
  await expectBacklog(messages, 3, "with waiting messages");
  await orders.pause();
  await expectBacklog(messages, 0, "while paused");
  await orders.resume();
  await cluster.call("queues.receive", { queue: "orders", visibility: 600 });
  await expectBacklog(messages, 3, "with a running message");
  await orders.pause();
  await expectBacklog(messages, 1, "while paused with a running message");
});

test("the backlog of jobs counts those that need a worker", async () => {
  const execute = (...all: JobCommand[]): Promise<unknown> => cluster.call("jobs.execute", commands(...all));
  const setPaused = (paused: boolean): Promise<unknown> => execute({ type: "pause", queue: "mail", paused });
  await execute(add("mailbox"));
  await expectBacklog(jobs, 0, "before the queue exists");
  await execute(add("mail", { delayMs: HOUR_MS }));
  await expectBacklog(jobs, 0, "before a job is due");
  const soon = { timestamp: Date.now(), delayMs: 200 };
  await execute(add("mail", { id: "a", ...soon }), add("mail", { id: "b", ...soon }));
  await expectBacklog(jobs, 1, "once jobs are due");
  await setPaused(true);
  await expectBacklog(jobs, 0, "while paused with due jobs");
  await setPaused(false);
  await execute(claim("mail"));
  await expectBacklog(jobs, 2, "once a worker has asked");
  await execute(add("mail"), add("mail", { priority: 5 }));
  await expectBacklog(jobs, 4, "with waiting and prioritized jobs");
  await setPaused(true);
  await expectBacklog(jobs, 1, "while paused with a running job");
  await execute(finish("mail", "a", "completed"));
  await expectBacklog(jobs, 0, "while paused with waiting jobs");
});
