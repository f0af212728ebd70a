/** Jobs as JSON on real nodes: a node without a replica, grants, the audit log, a failover and an old level. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { fileName } from "../../../src/node/server/features/audit/files.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

interface Sent {
  readonly body?: object | string;
  readonly token?: string | undefined;
  readonly key?: string;
}

async function send(
  nodes: ProcessCluster,
  node: string,
  line: string,
  { body, token = nodes.adminToken, key }: Sent = {},
) {
  const [method, path] = line.split(" ");
  const response = await fetch(nodes.url(node) + path, {
    method: method!,
    headers: { ...(token && bearerHeaders(token)), ...(key && { "Idempotency-Key": key }) },
    body: typeof body === "object" ? JSON.stringify(body) : (body ?? null),
  });
  const text = await response.text();
  return { status: response.status, text, body: JSON.parse(text) };
}

describe("four nodes with tokens", () => {
  let nodes: ProcessCluster;
  const tokenOf = async (body: object): Promise<string> =>
    (await send(nodes, "node1", "POST /tokens", { body })).body.token;

  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 4, tokens: "require", flags: SLOW_HEARTBEATS });
    await nodes.featureLevelRaised();
    await Promise.all(nodes.ids.map((id) => nodes.ready(id)));
  });
  afterAll(() => nodes?.[Symbol.asyncDispose]());

  test("every node serves a job's whole life, also the one without a replica", async () => {
    for (const node of nodes.ids) {
      const call = async (method: string, path: string, body?: object | string) => {
        const reply = await send(nodes, node, `${method} /job-queue/life-${node}${path}`, body ? { body } : {});
        expect(reply.status, reply.text).toBe(200);
        return reply;
      };
      const claiming = call("POST", "/claim", { wait: 30 });
      await call("POST", "/jobs", '{"data": {"n": 12345678901234567890}, "attempts": 2}');
      const waiting = call("GET", "/jobs/1?wait=30");
      await call("POST", "/jobs/1/fail", { token: (await claiming).body.jobs[0].token });
      const [{ token }] = (await call("POST", "/claim")).body.jobs;
      expect((await call("POST", "/jobs/1/extend", { token })).body.cancelled).toBe(false);
      await call("POST", "/jobs/1/complete", `{"token": "${token}", "result": 1.0}`);
      expect((await waiting).text).toContain('"result":1.0');
      const found = await call("POST", "/search", '{"field": "n", "value": 12345678901234567890}');
      expect(found.text).toContain('"data":{"n": 12345678901234567890}');
    }
  });

  test("a search goes on at any node", async () => {
    const jobs = Array.from({ length: 600 }, (_, at) => ({ data: `needle ${"x".repeat(1_000)}`, delay: 1_000 - at }));
    await send(nodes, "node1", "POST /job-queue/many/batch", { body: { jobs } });
    const ids: string[] = [];
    for (let after: string | undefined, turn = 0; turn === 0 || after !== undefined; turn++) {
      const body = { text: "needle", limit: 70, after };
      const page = (await send(nodes, nodes.ids[turn % 4]!, "POST /job-queue/many/search", { body })).body;
      ids.push(...page.jobs.map(({ id }: { id: string }) => id));
      after = page.next;
    }
    expect(ids).toEqual(jobs.map((_, at) => String(at + 1)));
  });

  test("a token reaches only its role and its job queues", async () => {
    const writer = await tokenOf({ role: "writer", allow: ["jobs:bull:mail"] });
    const reader = await tokenOf({ role: "reader" });
    const cases = [
      [writer, "POST /job-queue/mail/jobs", 200],
      [writer, "POST /job-queue/bull:mail/claim", 200],
      [writer, "POST /job-queue/secret/jobs", 403],
      [writer, "POST /job-queue/other:mail/search", 403],
      [writer, "POST /job-queue/mail/pause", 403],
      [writer, "POST /job-queue/mail/retry", 403],
      [writer, "POST /job-queue/mail/remove?state=failed", 403],
      [reader, "POST /job-queue/mail/search", 200],
      [reader, "POST /job-queue/mail/claim", 403],
      [reader, "DELETE /job-queue/mail/jobs/1", 403],
    ] as const;
    for (const [token, line, status] of cases)
      expect((await send(nodes, "node2", line, { token })).status, line).toBe(status);
  });

  test("a flow needs a grant for each of its queues", async () => {
    const token = await tokenOf({ role: "writer", allow: ["jobs:bull:books"] });
    const add = (queue: string) =>
      send(nodes, "node2", "POST /job-queue/books/flows", { token, body: { children: [{ children: [{ queue }] }] } });
    expect((await add("books")).status).toBe(200);
    expect((await add("secret")).status).toBe(403);
  });

  test("the audit log has a bulk removal, without the text that it looked for", async () => {
    const token = await tokenOf({ role: "operator", label: "privacy" });
    await send(nodes, "node3", "POST /job-queue/audited/jobs", { token, body: { data: { to: "ani@example.com" } } });
    await send(nodes, "node3", "POST /job-queue/audited/remove", {
      token,
      body: { field: "to", value: "ani@example.com" },
    });
    const log = readFileSync(join(nodes.node("node3").dataDirectory, "audit", fileName(1)), "utf8");
    expect(log.split("\n").flatMap((line) => (line.includes("bull:audited") ? [JSON.parse(line)] : []))).toMatchObject([
      { label: "privacy", operation: "jobs.removeMatches", details: { field: "to", conditions: ["field"], count: 1 } },
    ]);
    expect(log).not.toContain("ani@example.com");
  });
});

test("keys and tokens outlast the restart of every node", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const requests = [
    ["POST /job-queue/mail/jobs", { key: "add", body: { data: 1 } }],
    ["POST /job-queue/mail/claim", { key: "claim", body: { visibility: 600 } }],
  ] as const;
  const first = [];
  for (const [line, sent] of requests) first.push((await send(nodes, "node1", line, sent)).body);
  await Promise.all(nodes.ids.map((id) => nodes.kill(id)));
  for (const id of nodes.ids) nodes.startNode(id);
  for (const [at, [line, sent]] of requests.entries()) {
    const repeat = async () => {
      const reply = await send(nodes, "node2", line, sent).catch(() => undefined);
      return reply?.status === 200 && reply.body;
    };
    expect(await eventually(repeat, { what: line })).toEqual(first[at]);
  }
  const body = { token: first[1].jobs[0].token };
  expect((await send(nodes, "node2", "POST /job-queue/mail/jobs/1/complete", { body })).body.state).toBe("completed");
});

// Rule R7.
test("a cluster at the base level refuses a flow, with or without children", async () => {
  const environment = () => ({ MUFAKAT_HOLD_LEVEL: String(BASE_LEVEL) });
  await using nodes = await ProcessCluster.start({ size: 1, environment });
  for (const children of [[], [{}]]) {
    const { text } = await send(nodes, "node1", "POST /job-queue/mail/flows", { body: { children } });
    expect(text).toContain("feature_level");
  }
  expect((await send(nodes, "node1", "GET /job-queue/mail/jobs")).body.jobs).toEqual([]);
});
