/** Scripts that were written for the last release pass unchanged on this version. They come from the git history. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ApiDocument, tourOf } from "../../support/http/api-tour.ts";
import { brokenFields } from "../../support/releases/broken-fields.ts";
import { PUSH_FLAGS } from "../../support/releases/command-tour.ts";
import {
  defaultProgram,
  executableProgram,
  ProcessCluster,
  type Program,
} from "../../support/cluster/process-cluster.ts";
import { executableOf, importFrom, lastRelease, sourceOf } from "../../support/releases/releases.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

/** Runs the release's tour of all operations on a new cluster of `program`. */
async function tour(program: Program, hasTokens: boolean) {
  const source = sourceOf(lastRelease);
  const script = await importFrom<{ tourOf: typeof tourOf }>(lastRelease, "test/support/http/api-tour.ts");
  const document = JSON.parse(readFileSync(join(source, "docs/openapi.json"), "utf8")) as ApiDocument;
  const access = hasTokens && ({ tokens: "accept" } as const);
  const flags = ["--chaos", ...PUSH_FLAGS];
  await using cluster = await ProcessCluster.start({ size: 3, program, ledger: true, flags, ...access });
  // The tour reads the ledger's first entry. With tokens, the audit log's anchor would race the tour's own entry for it.
  const hasEntry = async () => (await cluster.client("node2").call("GET", "/pbft/log/1")).status === 200;
  if (hasTokens) await eventually(hasEntry, { what: "the first anchor" });
  // A new cluster's leader records the members' incarnations a moment after they are ready.
  const knowsAll = async () => {
    const { body } = await cluster.client("node2").call<{ incarnations: object }>("GET", "/cluster?detail=all");
    return Object.keys(body.incarnations).length === 3;
  };
  await eventually(knowsAll, { what: "all incarnations" });
  const replies = await script.tourOf(cluster.url("node2"), document, cluster.adminToken);
  const page = await (await fetch(`${cluster.url("node2")}/metrics`)).text();
  return {
    replies,
    statuses: Object.entries(replies).map(([name, { output }]) => [name, (output as { status?: string }).status]),
    metrics: page.split("\n").filter((line) => line.startsWith("# TYPE ")),
  };
}

/**
 * The last release's own test files, each with a pattern for the names of the tests to run. They start the nodes that
 * MUFAKAT_PROGRAM names, and use the release's own client.
 */
const OWN_TESTS: [what: string, file: string, names: string][] = [
  // The excluded test sends a frame that can stall a busy node. The node then refuses the test's lock release as late
  // (rule Q5), and the test's bare client never retries.
  ["the connection", "api/connection", "^(?! *too many requests under way|.*the short form of a cache read)"],
  ["exit codes", "cli/exit-codes", "exits"],
  ["its client, over HTTP and the connection", "client/client-conformance", "."],
  ["its built client, under Node", "client/client-examples", "docs/examples.*Node"],
  // The test of `status` is excluded, because it expects the release's own feature level.
  ["its client with TLS and tokens", "client/client-tls", "with TLS and tokens required (?!.*the feature level)"],
  ["its backend for BullMQ", "jobs/bullmq", "three nodes that require tokens"],
  ["its near cache", "cache/near-cache", "with TLS and tokens"],
  // It runs alone, because the other tests of its file can stall the node, and it does not notice a refused write.
  ["the short cache read", "api/connection", "the short form of a cache read"],
  ["push and rate limits", "serverless/push", "a request verifies|a rate limit is exact"],
  ["cache tags", "cache/cache-namespaces", "a near hit needs no request|the grant of its name"],
  ["bounds of queues", "queues/queue-bounds", "a default bound outlasts|concurrent publishes"],
  ["the replica count", "cluster/replica-count", "a node joins with a template"],
  ["topics", "topics/topic-failures", "while each node is killed in turn"],
  ["jobs as JSON", "jobs/json-jobs", "four nodes with tokens"],
];

const DATA = process.env["MUFAKAT_TEST_DATA"] ?? tmpdir();

test("the comparison of replies finds missing and changed fields, and allows new ones", () => {
  const earlier = { kept: 1, gone: null, node1: 1, list: [{ id: "a" }] };
  expect(brokenFields(earlier, { kept: 2, added: 3, list: [{ id: 1 }] }, "r")).toEqual(["r.gone", "r.list[0].id"]);
});

describe.if(has("history"))("this version", () => {
  test.each(["without", "with"])(
    "gives the last release's API tour %s tokens every field, status and metric",
    async (tokens) => {
      const earlier = await tour([executableOf(lastRelease)], tokens === "with");
      const now = await tour(defaultProgram(), tokens === "with");
      expect(earlier.statuses.length).toBeGreaterThanOrEqual(40);
      expect(brokenFields(earlier.replies, now.replies, "replies")).toEqual([]);
      expect(now.statuses).toEqual(earlier.statuses);
      expect(earlier.metrics.filter((name) => !now.metrics.includes(name))).toEqual([]);
    },
  );

  test.each(OWN_TESTS)(
    "passes the last release's tests of %s",
    async (_what, file, names) => {
      const variables = [`MUFAKAT_PROGRAM=${executableProgram[0]}`, `MUFAKAT_TEST_DATA=${DATA}`];
      const flags = ["--only-failures", "--timeout=120000", "-t", names];
      const path = `test/integration/${file}.test.ts`;
      const command = [process.execPath, `--cwd=${sourceOf(lastRelease)}`, "test", `./${path}`];
      const { code, stderr } = await runCommand(["env", ...variables, ...command, ...flags], 290_000);
      expect(code, stderr).toBe(0);
      expect(stderr).toMatch(/^ *[1-9]\d* pass$/m);
    },
    300_000,
  );
});
