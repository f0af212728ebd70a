import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileName } from "../../../src/node/server/features/audit/files.ts";
import { readGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";

// With five nodes, three are a Raft majority but no quorum of the ledger.
test("acts are logged without the ledger, anchored when it returns, and an edit blocks nothing", async () => {
  await using cluster = await ProcessCluster.start({ size: 5, ledger: true, tokens: "require" });
  const admin = cluster.client("node1");
  const data = cluster.node("node1").dataDirectory;
  const [file, exported] = [join(data, "audit", fileName(1)), join(cluster.directory, "ledger.jsonl")];
  const until = <T>(what: string, check: () => Promise<T>) =>
    eventually(check, { deadlineMs: 60_000, intervalMs: 100, what });
  const metric = async (name: string) => {
    const page = await fetch(`${admin.url}/metrics`, { headers: { authorization: `Bearer ${cluster.adminToken}` } });
    return Number(new RegExp(`^mufakat_audit_${name} (\\d+)$`, "m").exec(await page.text())?.[1]);
  };
  const verify = () => cli(["audit", "verify", "--data", data, "--genesis", cluster.genesis, "--ledger", exported]);
  const createToken = () =>
    until("a token", async () =>
      success(await admin.call<{ id: string; token: string }>("POST", "/tokens", { body: { role: "reader" } })),
    );

  for (const id of ["node4", "node5"]) await cluster.stop(id);
  const { id, token } = await createToken();
  expect(readFileSync(file, "utf8")).toMatch(
    new RegExp(`"token_id":"\\w{12}".*"127.0.0.1".*"tokens.create".*"${id}".*"result":"ok"`),
  );
  expect(await metric("unanchored")).toBeGreaterThan(0);
  cluster.startNode("node4");
  await until("an anchor", async () => (await metric("unanchored")) === 0);

  const body = { audit: { seq: 99, hash: "00" } };
  success(await admin.call("POST", "/pbft/request", { body }));
  const asNode = `public_key=${readGenesis(cluster.genesis).keys[0]!.toHex()}&signature=${"0".repeat(128)}&timestamp=1`;
  expect((await admin.call("POST", `/pbft/request?${asNode}`, { body })).status).toBe(403);
  const ledger = JSON.stringify(success(await admin.call<{ batches: unknown[] }>("GET", "/pbft/batches")).batches);
  expect(ledger).not.toContain("tokens.create");
  writeFileSync(exported, ledger);
  expect(await verify()).toMatchObject({ code: 0, stdout: expect.stringContaining("the ledger confirms them all") });

  for (let i = 0; i < 3; i++) expect((await cluster.client("node1", token).acquire("a", {})).status).toBe(403);
  await cluster.stop("node1");
  const text = readFileSync(file, "utf8");
  expect(text).toMatch(new RegExp(`"denials".*"${id}".*"reason":"role"`));
  for (const secret of [token, cluster.adminToken!]) expect(text).not.toContain(secret);
  writeFileSync(file, text.slice(0, text.indexOf("\n") + 1));
  expect(await verify()).toMatchObject({ code: 65, stdout: expect.stringContaining("truncated: ") });

  writeFileSync(file, text.replace("reader", "writer"));
  cluster.startNode("node1");
  await createToken();
  expect(await metric("damaged")).toBe(1);
  expect(cluster.node("node1").output).toContain("the audit log was edited");
  expect(await verify()).toMatchObject({ code: 65, stdout: expect.stringContaining("does not match its signature") });
}, 240_000);
