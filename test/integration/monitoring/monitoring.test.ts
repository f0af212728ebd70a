import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import grafana from "../../../deploy/monitoring/grafana.json" with { type: "json" };
import { connect } from "../../../src/library/client/connect.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { failJob } from "../../support/jobs/sample-jobs.ts";
import { type Sample, samplesOf, valuesOf } from "../../support/telemetry/metrics-text.ts";
import { MockCollector } from "../../support/telemetry/mock-collector.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { SentinelSet } from "../../support/redis/redis-topologies.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { has } from "../../support/needs.ts";

const read = (path: string): string => readFileSync(join(import.meta.dir, "../../..", path), "utf8");
const { groups } = Bun.YAML.parse(read("deploy/monitoring/alerts.yaml")) as {
  groups: { rules: { alert: string; expr: string; annotations: { summary: string } }[] }[];
};
const rules = groups.flatMap((group) => group.rules);
const HOSTILE = `<b>"} 1 \\n 😀${"x".repeat(480)}`;
const READY = "mufakat_queue_ready_messages";
const AGE = "mufakat_queue_oldest_ready_age_seconds";

const DEAD_ENDPOINT = `http://127.0.0.1:${freePorts(1)[0]}`;

const collector = new MockCollector();
let nodes: ProcessCluster;

beforeAll(async () => {
  // An unreachable Redis has all its metrics.
  const flags = ["--otlp-endpoint", collector.url, "--cache-store", "redis", "--redis", `127.0.0.1:${freePorts(1)[0]}`];
  nodes = await ProcessCluster.start({
    size: 3,
    ledger: true,
    peerTls: "require",
    tokens: "require",
    flags: [...flags, "--push-to", DEAD_ENDPOINT],
    startOnly: [],
  });
  for (const id of nodes.ids) {
    const pem = join(nodes.keys, `${id}.tls.pem`);
    nodes.startNode(id, {
      "--client-tls": "accept",
      "--tls-port": String(freePorts(1)[0]),
      "--client-cert": pem,
      "--client-key": pem,
    });
  }
  for (const id of nodes.ids) await nodes.ready(id);
  for (const transport of ["http", "connection"] as const) {
    await using cluster = connect(nodes.url("node1"), { transport, token: nodes.adminToken });
    for (const queue of ["orders", HOSTILE]) await cluster.queue(queue).publish(1);
    await cluster.queue("orders").configure({ maxMessages: 1_000 });
    await cluster.call("topics.subscribe", { topic: "news", queue: "orders" });
    if (transport === "http") await failJob(cluster, "mails", "welcome", "no address");
  }
}, 120_000);

afterAll(async () => {
  await nodes[Symbol.asyncDispose]();
  await collector[Symbol.asyncDispose]();
});

async function scrape(cluster: ProcessCluster, token = cluster.adminToken): Promise<Sample[]> {
  const pages = cluster.ids.map(async (id) =>
    (await fetch(`${cluster.url(id)}/metrics`, { headers: bearerHeaders(token) })).text(),
  );
  return (await Promise.all(pages)).flatMap(samplesOf);
}

/** Waits out elections, during which a shard's queues have no series. */
function scrapeWith(queues: number, cluster = nodes, token?: string): Promise<Sample[]> {
  const probe = () => scrape(cluster, token).then((samples) => valuesOf(samples, READY).length === queues && samples);
  return eventually(probe, { what: `${queues} series of backlogs` });
}

function metricsIn(text: string): string[] {
  return text.match(/\b(mufakat|process)_\w+/g) ?? [];
}

/** The labels that a query selects or groups by, or that its template prints, apart from those that Prometheus adds. */
function labelsIn(text: string): string[] {
  const found = text.matchAll(/(\w+)(?:=~?|![=~])"|by \(([^)]*)\)|\{\{ ?(?:\$labels\.)?(\w+)/g);
  return [...found]
    .flatMap((match) => match.slice(1).join("").split(", "))
    .filter((label) => label !== "job" && label !== "instance");
}

/** Returns the series of a push whose endpoint is down. Its queue is deleted again, because the other tests count queues. */
async function stalledPush(): Promise<Sample[]> {
  await using cluster = connect(nodes.url("node1"), { token: nodes.adminToken });
  await cluster.queue("hooks").push({ url: DEAD_ENDPOINT, secret: `whsec_${"A".repeat(32)}` });
  await cluster.queue("hooks").publish(1);
  const probe = async () => {
    const stalls = (await scrape(nodes)).filter(({ name }) => name === "mufakat_push_stall_seconds");
    return stalls.length > 0 && stalls;
  };
  const stalls = await eventually(probe, { what: "the series of a stalled push" });
  await cluster.call("queues.delete", { queue: "hooks" });
  return stalls;
}

/** Returns the series of a store whose effect is blocked. The effect then enters its queue, which is deleted again. */
async function blockedStore(): Promise<Sample[]> {
  await using cluster = connect(nodes.url("node1"), { token: nodes.adminToken });
  const [store, queue] = [cluster.store("shop"), cluster.queue("receipts")];
  await queue.configure({ maxMessages: 1 });
  await store.transaction().publish(queue, 1).publish(queue, 2).commit();
  const probe = async () => {
    const series = (await scrape(nodes)).filter(({ labels }) => labels["store"] === store.name);
    return valuesOf(series, "mufakat_store_blocked_effects")[0] === 1 && series;
  };
  const series = await eventually(probe, { what: "the series of a blocked store" });
  await queue.configure({ maxMessages: 0 });
  await eventually(async () => (await store.stats()).effects === 0, { what: "the effect's delivery" });
  await cluster.call("queues.delete", { queue: queue.name });
  return series;
}

test("every metric and label of the alerts, the dashboard and the manual exists", async () => {
  const withJobs = () => scrapeWith(2).then((all) => valuesOf(all, "mufakat_job_queue_failed_total").length > 0 && all);
  const samples = [
    ...(await stalledPush()),
    ...(await blockedStore()),
    ...(await eventually(withJobs, { what: "the series of a job queue" })),
  ];
  const queries = [
    ...rules.map(({ expr, annotations }) => `${expr} ${annotations.summary}`),
    ...grafana.panels.flatMap(({ targets = [] }) => targets.map((target) => Object.values(target).join(" "))),
    ...grafana.templating.list.map(({ query }) => query),
  ];
  expect(queries.flatMap(labelsIn)).toContainValues(["le", "status", "queue", "reason"]);
  for (const query of queries) {
    for (const metric of metricsIn(query)) {
      const sample = samples.find(({ name }) => name === metric);
      expect(sample, metric).toBeDefined();
      expect(
        labelsIn(query).filter((label) => !(label in sample!.labels)),
        query,
      ).toEqual([]);
    }
  }
  const names = new Set(samples.map(({ name }) => name.replace(/_bucket$/, "")));
  expect(metricsIn(read("docs/operating/monitor.md")).filter((name) => !names.has(name))).toEqual([]);
});

test("every alert has a panel with one of its metrics", () => {
  const shown = new Set(grafana.panels.flatMap(({ targets = [] }) => targets.flatMap(({ expr }) => metricsIn(expr))));
  // The alerts without a metric of ours are about `up`, for which the panel "Nodes" counts.
  const lacking = rules.filter(
    ({ expr }) => metricsIn(expr).length > 0 && !metricsIn(expr).some((name) => shown.has(name)),
  );
  expect(lacking.map(({ alert }) => alert)).toEqual([]);
});

test("every alert has a line in the runbook", () => {
  const lines = read("docs/operating/alerts.md").matchAll(/^- `(Mufakat\w+)`: .+$/gm);
  expect([...lines].map(([, alert]) => alert)).toEqual(rules.map(({ alert }) => alert));
});

test("one node reports each queue, and only to tokens with a grant", async () => {
  const samples = await scrapeWith(2);
  expect(valuesOf(samples, READY, { queue: HOSTILE })).toEqual([2]);
  expect(valuesOf(samples, AGE, { queue: "orders" })[0]).toBeWithin(0.001, 600);
  await using cluster = connect(nodes.url("node1"), { token: nodes.adminToken });
  const { token } = await cluster.call("tokens.create", { role: "reader", allow: ["queues:ord*"] });
  expect(valuesOf(await scrapeWith(1, nodes, token), READY, { queue: "orders" })).toEqual([2]);
});

test("histograms cover both transports and replication", async () => {
  const samples = await scrape(nodes);
  for (const transport of ["http", "connection"]) {
    expect(
      valuesOf(samples, "mufakat_request_duration_seconds_count", { operation: "queues.publishBatch", transport }),
    ).not.toBeEmpty();
  }
  expect(
    valuesOf(samples, "mufakat_replication_duration_seconds_count").reduce((a, b) => a + b),
  ).toBeGreaterThanOrEqual(4);
});

test.each([
  ["text/plain;q=0.5,application/openmetrics-text;version=1.0.0", true],
  ["application/openmetrics-text;q=0.2,text/plain", false],
  ["application/openmetrics-text;q=0", false],
])("Accept: %s gets its format, with conventional names", async (accept, isOpen) => {
  const reply = await fetch(`${nodes.url("node1")}/metrics`, {
    headers: { accept, ...bearerHeaders(nodes.adminToken) },
  });
  const text = await reply.text();
  expect(reply.headers.get("content-type")).toStartWith(isOpen ? "application/openmetrics-text" : "text/plain");
  expect(text.endsWith("\n# EOF\n")).toBe(isOpen);
  expect(text).not.toMatch(/\n\n|# HELP .*["\\]/);
  const families = [...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)];
  expect(new Set(families.map(([, name]) => name)).size).toBe(families.length);
  for (const [, name = "", type] of families) {
    expect(name.endsWith("_total"), name).toBe(type === "counter" && !isOpen);
    expect(name).not.toMatch(/_(ms|us|mib|count|sum|bucket)(_total)?$/);
  }
});

test.if(has("redis-server"))("Redis queues are reported up to the limit, and vanish with Redis", async () => {
  await using redis = await RedisServer.start();
  await using alone = await ProcessCluster.start({
    size: 1,
    flags: ["--queue-store", "redis", "--redis", redis.url, "--metrics-queues", "2"],
  });
  await using cluster = connect(alone.url("node1"));
  for (const queue of [HOSTILE, "large", "large"]) await cluster.queue(queue).publish(1);
  // Redis reports each queue's age at another moment, so a ready message here could pass for the oldest.
  await cluster.queue("small").publish(1, { delayMs: 3_600_000 });
  const samples = await scrapeWith(2, alone);
  expect(valuesOf(samples, READY, { queue: "large" })).toEqual([2]);
  expect(valuesOf(samples, AGE, { queue: HOSTILE })[0]).toBeWithin(0.001, 600);
  expect(valuesOf(samples, "mufakat_queues_omitted")).toEqual([1]);
  await redis.kill();
  expect(valuesOf(await scrapeWith(0, alone), "mufakat_queue_survey_success")).toEqual([0]);
});

test.if(has("redis-server"))("replies, the status and the metrics show a Sentinel set", async () => {
  await using set = await SentinelSet.start({ replicas: 1, sentinels: 1, downAfterMs: 60_000 });
  const flags = ["--queue-store", "redis", "--cache-store", "redis", "--redis", set.url, "--redis-wait", "1"];
  await using alone = await ProcessCluster.start({ size: 1, flags });
  await using cluster = connect(alone.url("node1"));
  const confirmed = { durability: "redis_memory", replicas: 1 };
  expect(await cluster.call("queues.publish", { queue: "q", data: 1 })).toMatchObject(confirmed);
  expect(await cluster.call("cache.write", { key: "k", data: 1 })).toMatchObject(confirmed);

  await set.servers[1]!.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
  const hasProblem = async () => valuesOf(await scrape(alone), "mufakat_redis_problems", { store: "queues" })[0] === 1;
  await eventually(hasProblem, { what: "the node examines the replica" });
  expect(valuesOf(await scrape(alone), "mufakat_redis_replicas")).toEqual([1, 1]);
  const line = `${set.url}: redis_memory; primary 127.0.0.1:${set.servers[0]!.port} with 1 replica; --redis-wait 1`;
  const { stdout } = await runCommand([...sourceProgram, "status", "--url", alone.url("node1")]);
  expect(stdout).toContain(`queues in ${line}`);
  expect(stdout).toMatch(/Redis problem: The Redis replica .* would evict/);

  await set.servers[1]!.signal("SIGSTOP");
  const unconfirmed = await fetch(`${alone.url("node1")}/queue/q`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: "{}",
  });
  // On a busy machine, the node may already count the replica as missing.
  expect(await unconfirmed.text()).toMatch(/fewer than 1 replicas confirmed it.*use a dedupe_id|0 of the 1 replicas/);
});
