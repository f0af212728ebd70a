/** This version opens the files that each release wrote. Nothing here depends on the date. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadTokens } from "../../src/server/access/saved-tokens.ts";
import { commandsOf, currentCommands } from "../support/releases/command-tour.ts";
import { NodeClient, success } from "../support/cluster/node-client.ts";
import { defaultProgram } from "../support/cluster/process-cluster.ts";
import { type RecordedNode, unpack, withNode } from "../support/releases/recorded-data.ts";
import { isAfterFirst, releases } from "../support/releases/releases.ts";
import { runCommand } from "../support/cli/run-command.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";
import { has } from "../support/needs.ts";

const program = defaultProgram();

/** Checks the locks that `record-release.ts` wrote. */
async function expectLocks(client: NodeClient): Promise<void> {
  expect(success(await client.inspect("exclusive"))).toMatchObject({ owners: ["a"], value: "10.0.0.1:80" });
  expect(success(await client.inspect("shared")).owners).toEqual(["b"]);
  for (const name of ["account-7", "account-9", "many-0", "many-999", "with-a-key"]) {
    expect(success(await client.inspect(name)).owners).toEqual(["a"]);
  }
  expect(success(await client.inspect("of-a-session")).owners).toEqual(["session-1"]);
  expect(success(await client.semaphore("gpu"))).toMatchObject({ limit: 3, available: 1 });
  expect((await client.fence("table", 6)).status).toBe(409);
}

async function expectQueues(client: NodeClient): Promise<void> {
  const get = async <Body>(path: string) => success(await client.call<Body>("GET", `/queue/${path}`));
  const bodies = async (path: string) => {
    const { messages } = await get<{ messages: { data: { data: unknown } | "report" }[] }>(path);
    // The schedule makes up for a missed run once a new year has begun since the recording.
    return messages.flatMap(({ data }) => (data === "report" ? [] : [data.data]));
  };
  expect(await get("orders/settings")).toMatchObject({ max_deliveries: 1, dedupe_window_ms: 86_400_000 });
  expect(await bodies("orders/browse")).toEqual(["urgent", "one", "two"]);
  expect(await bodies("orders/browse?state=delayed")).toEqual(["later"]);
  expect(await bodies("orders/browse?state=in_flight")).toEqual(["out"]);
  expect(await bodies("orders/dead")).toEqual(["dead"]);
  expect(await get("orders/schedules")).toMatchObject({ schedules: [{ cron: "0 0 1 1 *", zone: "Asia/Jakarta" }] });
  expect(await get("backlog/stats")).toMatchObject({ ready: 1_000 });
  const again = await client.call("POST", "/queue/orders?dedupe_id=d", { body: { data: "urgent" } });
  expect(success(again)).toMatchObject({ duplicate: true });
}

/** `early` was written before the backup and is in snapshots. `late` is only in the data directory's log. */
type Stage = "early" | "late";
type Issued = { readonly id: string } & Readonly<
  Record<"valid" | "revoked" | "expired", { id: string; token: string }>
>;

function issued(path: string, stage: Stage): Issued {
  return JSON.parse(readFileSync(join(path, `${stage}.json`), "utf8")) as Issued;
}

/** @param epoch above the subscription's last one */
async function expectWork(client: NodeClient, path: string, stage: Stage, epoch: number): Promise<void> {
  const post = async (target: string, body: unknown) =>
    success(await client.call("POST", `/queue/${stage}${target}`, { body }));
  const { id } = issued(path, stage);
  expect(await post(`?request_id=${stage.length}:1:1`, stage)).toMatchObject({ id });
  const resume = { subscription: stage.length, epoch, credit: 5, held: [], visibility: 600 };
  expect(await post("/subscribe", resume)).toMatchObject({ messages: [{ id, data: stage }] });
}

async function expectTokens({ client, ca }: RecordedNode, path: string, stage: Stage): Promise<void> {
  const { valid, revoked, expired } = issued(path, stage);
  const acquire = (token: string | undefined, lock: string) =>
    new NodeClient(client.url, token, ca).acquire(lock, { owner: "a" });
  expect(success(await acquire(valid.token, `billing.${stage}`)).owner).toBe(`${stage}/a`);
  expect((await acquire(valid.token, "other")).status).toBe(403);
  for (const token of [revoked.token, expired.token, undefined])
    expect((await acquire(token, "billing.x")).status).toBe(401);
}

async function succeed(variables: RecordedNode["variables"], ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await currentCommands(words, variables);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

describe.each(releases)("the recording of $version", (release) => {
  const stages: readonly Stage[] = isAfterFirst(release) ? ["early", "late"] : [];

  test("has a data directory that opens with all its state", async () => {
    using data = temporaryDirectory();
    const file = (name: string) => join(data.path, name);
    unpack(release.commit, data.path);
    for (const stage of stages) {
      const known = loadTokens(file("node1"))!.tokens.map(({ id }) => id);
      expect(known).toContain(issued(data.path, stage).valid.id);
      expect(known).not.toContain(issued(data.path, stage).revoked.id);
    }
    // The second start also reads the data that this version appended.
    for (const start of [1, 2]) {
      await withNode(program, data.path, "node1", async (node) => {
        const { client, variables } = node;
        await expectLocks(client);
        await expectQueues(client);
        for (const stage of stages) await expectWork(client, data.path, stage, 1 + start);
        for (const stage of stages) await expectTokens(node, data.path, stage);
        expect(success(await client.acquire(`new-${start}`)).fencing_token).toBeGreaterThan(1_000);
        await succeed(variables, "ledger", "submit", "{}");
        const { sequence, digest } = (await Bun.file(file("receipt.json")).json()) as {
          sequence: number;
          digest: string;
        };
        expect(success(await client.call("GET", `/pbft/log/${sequence}`))).toMatchObject({ digest });
        await Bun.write(file("ledger.jsonl"), await succeed(variables, "ledger", "export"));
      });
    }
    const genesis = ["--genesis", file("genesis.json")];
    for (const proof of ["receipt.json", "ledger.jsonl"])
      await succeed({}, "ledger", "verify", file(proof), ...genesis);
    if (!isAfterFirst(release)) return;
    await succeed({}, "audit", "verify", "--data", file("node1"), ...genesis, "--ledger", file("ledger.jsonl"));
    expect(await succeed({}, "audit", "tail", "--data", file("node1"), "--lines", "100")).toContain("tokens.revoke");
    await succeed({}, "certs", "issue", "node2", "--dir", data.path);
  });

  test("has a backup that restores, into a cluster that the release's commands still understand", async () => {
    using data = temporaryDirectory();
    unpack(release.commit, data.path);
    const restore = ["restore", join(data.path, "backup"), "--data", join(data.path, "new"), "--keep-access-tokens"];
    expect(await runCommand([...program, ...restore])).toMatchObject({ code: 0 });
    await withNode(program, data.path, "new", async (node) => {
      await expectLocks(node.client);
      await expectQueues(node.client);
      if (isAfterFirst(release)) {
        await expectWork(node.client, data.path, "early", 2);
        await expectTokens(node, data.path, "early");
      }
      for (const line of has("history") ? ["status", "ledger status", "queue peek orders"] : []) {
        const { code, stderr } = await commandsOf(release)(line.split(" "), node.variables);
        expect(code, `${line}: ${stderr}`).toBe(0);
      }
    });
  });
});
