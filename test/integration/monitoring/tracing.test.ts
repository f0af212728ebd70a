import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createGateway } from "../../../deploy/edge/gateway.ts";
import { connect } from "../../../src/library/client/connect.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { eventually } from "../../support/eventually.ts";
import { samplesOf, valuesOf } from "../../support/telemetry/metrics-text.ts";
import { MockCollector } from "../../support/telemetry/mock-collector.ts";
import { cleanEnvironment, ProcessCluster } from "../../support/cluster/process-cluster.ts";

const root = join(import.meta.dir, "../../..");
const traceState = "vendor=a:1,other=b";
const collector = new MockCollector();
let nodes: ProcessCluster;

beforeAll(async () => {
  const environment = (id: string) => ({
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_HEADERS: "api-key=k",
    OTEL_SERVICE_NAME: "coordination",
    OTEL_EXPORTER_OTLP_PROTOCOL: "HTTP/PROTOBUF",
    OTEL_EXPORTER_OTLP_COMPRESSION: "GZIP",
    OTEL_TRACES_SAMPLER: id === "node2" ? "PARENTBASED_ALWAYS_OFF" : "sometimes",
    // The other nodes export only when they stop.
    OTEL_BSP_SCHEDULE_DELAY: id === "node1" ? "10" : "3600000",
  });
  nodes = await ProcessCluster.start({
    size: 3,
    ledger: true,
    tokens: "require",
    flags: ["--log-level", "debug"],
    environment,
  });
  for (const id of nodes.ids) await nodes.ready(id);
}, 120_000);

afterAll(async () => {
  await nodes[Symbol.asyncDispose]();
  await collector[Symbol.asyncDispose]();
});

/** A client of one node whose calls all belong to one new trace. */
function traced(transport: "http" | "connection", { id = "node1", flags = "01" } = {}) {
  const traceId = randomBytes(16).toString("hex");
  const traceparent = `00-${traceId}-${"1".repeat(16)}-${flags}`;
  const options = { transport, token: nodes.adminToken, discover: false };
  return Object.assign(connect(nodes.url(id), { ...options, trace: (_, call) => call(traceparent, traceState) }), {
    traceId,
  });
}

function logged(text: string): Promise<boolean> {
  return eventually(() => nodes.node("node1").output.includes(text), { what: `the log line ${text}` });
}

describe.each(["http", "connection"] as const)("over %s", (transport) => {
  test("a wait has spans through consensus, and its error and log line have the trace id", async () => {
    await using holder = traced(transport);
    await using waiter = traced(transport);
    const { traceId } = waiter;
    await holder.call("locks.acquire", { lock_name: transport, owner: "a", ttl: 60 });
    const error = await waiter
      .call("locks.acquire", { lock_name: transport, owner: "b", timeout: 0.2 })
      .catch((thrown) => thrown);
    expect(error.traceId).toBe(traceId);
    const attributes = { "mufakat.transport": transport, "mufakat.error": error.code, "service.name": "coordination" };
    const { spanId: parentId } = await collector.span({
      traceId,
      name: "locks.acquire",
      parentId: "1".repeat(16),
      traceState,
      attributes,
    });
    const { events } = await collector.span({ parentId, name: "raft.replicate" });
    expect([...new Set(events)]).toEqual(["proposed", "applied"]);
    await collector.span({ parentId, name: "wait", traceState });
    await logged(`"trace_id":"${traceId}"`);
    expect(collector.headers.get("api-key")).toBe("k");
    expect(collector.headers.get("content-encoding")).toBe("gzip");
  });

  test("concurrent requests keep their own steps, and spans hold no secrets", async () => {
    await using cluster = traced(transport);
    const { traceId } = cluster;
    const [{ session }] = await Promise.all([
      cluster.call("sessions.open", {}),
      cluster.call("locks.list", { prefix: "secret" }),
      cluster.queue("secret").publish("secret"),
      cluster.ledger.submit({ secret: 1 }),
      cluster.cache("secret").get(),
    ]);
    await cluster.call("sessions.close", { session });
    const steps = {
      "locks.list": "raft.read",
      "queues.publishBatch": "raft.replicate",
      "ledger.submit": "pbft.commit",
      "sessions.close": "raft.replicate",
    };
    for (const [name, step] of Object.entries(steps)) {
      await collector.span({ name: step, parentId: (await collector.span({ traceId, name })).spanId });
    }
    for (const secret of ["secret", session, nodes.adminToken!]) expect(collector.received).not.toContain(secret);
  });

  test("an unsampled or invalid traceparent adds no span to its trace", async () => {
    await using unsampled = traced(transport, { flags: "00" });
    await using invalid = traced(transport, { flags: "zz" });
    await unsampled.call("locks.list", {});
    const { traceId } = await invalid.call("sessions.open", { ttl: -1 }).catch((thrown) => thrown);
    await collector.span({ traceId, parentId: "", traceState: "" });
    expect(collector.spans.map((span) => span.traceId)).not.toContainAnyValues([unsampled.traceId, invalid.traceId]);
  });
});

test("the manual's hook makes the client's span the parent of the node's", async () => {
  const [, example = ""] =
    /## Tracing.*?```js\n(.*?)```/s.exec(readFileSync(join(root, "docs/reference/client.md"), "utf8")) ?? [];
  const script = `
    import { W3CTraceContextPropagator } from "@opentelemetry/core";
    import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
    import { BasicTracerProvider, BatchSpanProcessor } from "@opentelemetry/sdk-trace-base";
    const exporter = new OTLPTraceExporter({ url: "${collector.url}/v1/traces" });
    const provider = new BasicTracerProvider({ spanProcessors: [new BatchSpanProcessor(exporter)] });
    trace.setGlobalTracerProvider(provider);
    propagation.setGlobalPropagator(new W3CTraceContextPropagator());
    ${example.replace('from "mufakat"', 'from "./src/library/client/index.ts"').replace("connect({", "$& discover: false,")}
    await cluster.call("queues.list", {});
    await cluster.close();
    await provider.shutdown();`;
  const env = { ...cleanEnvironment(), MUFAKAT_URL: nodes.url("node1"), MUFAKAT_TOKEN: nodes.adminToken };
  expect(await Bun.spawn([process.execPath, "-e", script], { cwd: root, env, stderr: "inherit" }).exited).toBe(0);
  const { traceId, spanId } = await collector.span({ name: "queues.list", parentId: "" });
  await collector.span({ traceId, parentId: spanId, attributes: { "service.instance.id": "node1" } });
});

test.each([
  ["/lock/x", "locks.inspect"],
  ["/cache/x", "cache.read"],
])("the gateway passes the trace of %s on", async (path, name) => {
  const gateway = createGateway({ token: "t", hosts: [], nodes: [nodes.url("node1")], clusterToken: nodes.adminToken });
  const traceId = randomBytes(16).toString("hex");
  await gateway.request(path, {
    headers: { authorization: "Bearer t", traceparent: `00-${traceId}-${"1".repeat(16)}-01`, tracestate: traceState },
  });
  expect(await collector.span({ traceId, name, traceState })).toHaveProperty("parentId", "1".repeat(16));
});

test("a sampler may have any case, and an unknown one gets a warning", async () => {
  await logged("OTEL_TRACES_SAMPLER is ignored");
  const client = nodes.client("node2");
  const spans = async () => {
    const page = await fetch(`${nodes.url("node2")}/metrics`, { headers: bearerHeaders(nodes.adminToken) });
    return valuesOf(samplesOf(await page.text()), "mufakat_trace_spans_total");
  };
  await client.locks();
  expect(await spans()).toEqual([0]);
});

test("a failing collector costs spans but no requests", async () => {
  await using cluster = traced("http");
  for (const [mode, line] of [
    ["refuse", "cannot export spans"],
    ["accept", "accepts spans again"],
  ] as const) {
    collector.mode = mode;
    await cluster.call("sessions.open", {});
    await logged(line);
  }
});

test("a stopping node sends its last spans, and stops even if the collector hangs", async () => {
  for (const [id, mode] of [
    ["node2", "accept"],
    ["node3", "hang"],
  ] as const) {
    await using cluster = traced("http", { id });
    collector.mode = mode;
    await cluster.status();
    expect(await nodes.stop(id)).toBe(0);
    expect(collector.spans.some(({ traceId }) => traceId === cluster.traceId)).toBe(mode === "accept");
  }
});

test("a node serves and stops while the collector's port is closed", async () => {
  await collector[Symbol.asyncDispose]();
  await using cluster = traced("connection");
  expect((await cluster.status()).members).toHaveLength(3);
  expect(await nodes.stop("node1")).toBe(0);
});
