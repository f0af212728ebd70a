/**
 * A repair reports the ledger entries that it cannot keep. Removing a node loses no entry that a running node could
 * pass on.
 */
import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/index.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { success } from "../../support/cluster/node-client.ts";
import { LedgerSite } from "../../support/ledger/ledger-site.ts";

const TEST_MS = 300_000;

function append(site: LedgerSite, id: string, invoice: number): Promise<number> {
  return site.until(`${id} takes invoice ${invoice}`, async () => {
    const path = `/pbft/request?client=billing&timestamp=${invoice}`;
    return (await site.client(id).call<{ sequence: number }>("POST", path, { body: { invoice } })).body.sequence;
  });
}

const continueLedger = (site: LedgerSite, from: string, to: string, id: string, ...flags: string[]) =>
  site.run("ledger", "continue", site.path(to), "--dir", site.path(from), ...site.at(id), ...flags);

const certificateOf = (site: LedgerSite, id: string) => ["--tls", site.path("keys", `${id}.tls.pem`)];

/** Leaves the file `backup` with a ledger of a few entries, restored as node1. @returns its last entry */
async function restoredLedger(site: LedgerSite): Promise<number> {
  for (const id of site.ids) await site.start(id, ...site.keyFlags(id));
  await site.ready(...site.ids);
  for (const invoice of [1, 2]) await append(site, "node1", invoice);
  await site.run("backup", site.path("backup"), ...site.at("node1"));
  await site.restore(site.path("backup"));
  await site.start("node1", ...site.keyFlags("node1"));
  await site.ready("node1");
  return (await site.status("node1")).sequence;
}

test(
  "continue, reads, backup and restore name the entries of an earlier ledger that no node has",
  async () => {
    await using site = await LedgerSite.create();
    const last = await restoredLedger(site);
    const entries = `entries 1 to ${last}`;
    await continueLedger(site, "keys", "keys2", "node1");
    await site.start("node1", ...site.keyFlags("node1", "keys2"));
    await site.ready("node1");
    expect((await site.run("backup", site.path("backup"), "--force", ...site.at("node1"))).stderr).toBe("");

    // Without its keys, the restored node passes nothing on.
    await site.restore(site.path("backup"));
    await site.start("node1", ...certificateOf(site, "node1"));
    await site.ready("node1");
    for (const id of ["node2", "node3"]) await site.join(id, ...site.keyFlags(id, "keys2"));
    await site.until("the queues can do without node1", async () => {
      const { body } = await site
        .client("node1")
        .call<{ groups: { voters: string[] }[] }>("GET", "/cluster?detail=all");
      return body.groups.every(({ voters }) => voters.length === site.ids.length);
    });
    await site.stop("node1");
    const whileDown = await continueLedger(site, "keys2", "unused", "node2");
    expect(whileDown.stderr).toMatch(new RegExp(`No node that answered has ${entries}.*node1 may.*appended again`));
    expect(whileDown.stderr).not.toContain("keeps the entries up to");
    expect((await site.client("node2").call("GET", "/pbft/log/1")).body.error).toMatchObject({
      code: "not_ready",
      message: expect.stringContaining("gone for good"),
    });

    await site.until("node1 is removed", async () => {
      return (await site.attempt("cluster", "remove", "node1", ...site.at("node2"))).code === 0;
    });
    const nodes = ["node2", "node3"].map((id) => `${id}=127.0.0.1:${Number(new URL(site.url(id)).port) + 1_000}`);
    const { stdout, stderr } = await continueLedger(site, "keys2", "keys3", "node2", "--nodes", nodes.join(), "--json");
    expect(stderr).toContain("The cluster does not have node1");
    expect(JSON.parse(stdout)).toMatchObject({ missing: [{ from: 1, to: last }] });
    for (const id of ["node2", "node3"]) await site.start(id, ...site.keyFlags(id, "keys3"));
    const next = await append(site, "node2", 3);
    expect((await site.client("node2").call("GET", "/pbft/log/1")).body.error).toMatchObject({
      code: "unknown_entry",
      message: expect.stringMatching(new RegExp(`lost ${entries}`)),
    });
    const tail = await site.run("ledger", "tail", "--from", "1", ...site.at("node2"));
    expect([tail.stderr, tail.stdout]).toEqual([expect.stringContaining(entries), expect.stringContaining(`${next} `)]);

    const lacks = `lacks the ledger's ${entries}`;
    const file = site.path("short");
    expect((await site.run("backup", file, ...site.at("node2"))).stderr).toContain(lacks);
    expect((await site.run("backup", file, "--confirm", ...site.at("node2"))).stderr).toContain(lacks);
    expect((await site.run("restore", file, "--check")).stdout).toContain(lacks);
    const restore = async (id: string) =>
      (await site.run("restore", file, "--id", id, "--data", site.path(`as-${id}`))).stdout;
    expect(await restore("node1")).toMatch(/node1 is no validator.*node2, node3/);
    expect(await restore("node2")).not.toContain("no validator");
  },
  TEST_MS,
);

test(
  "a client learns that its entry waits for a validator that may have an earlier ledger",
  async () => {
    await using site = await LedgerSite.create();
    await restoredLedger(site);
    await continueLedger(site, "keys", "keys2", "node1");
    for (const id of ["node2", "node3"]) await site.join(id, ...site.keyFlags(id, "keys2"));
    await site.stop("node1");
    const client = connect(site.url("node2"), {
      ...site.credentials,
      discover: false,
      followLeaders: false,
      timeoutMs: nodeLimits.pastLedgerWaitMs + 2_000,
    });
    const submitted = client.ledger.submit({}, { identity: { client: "billing", timestamp: 3 } });
    const failure = await submitted.catch((error: unknown) => error);
    await client.close();
    expect(failure).toMatchObject({
      code: "not_ready",
      message: expect.stringContaining("gone for good"),
    });
  },
  TEST_MS,
);

test(
  "a running node leaves only once another has its ledger entries",
  async () => {
    await using site = await LedgerSite.create();
    const last = await restoredLedger(site);
    await site.join("node2", ...certificateOf(site, "node2"));
    for (const [verb, id] of [
      ["remove", "node1"],
      ["replace", "node2"],
    ] as const) {
      const { code, stderr } = await site.attempt("cluster", verb, "node1", ...site.at(id));
      expect([code, stderr]).toEqual([1, expect.stringMatching(new RegExp(`only it has .*entries 1 to ${last}\\.`))]);
    }

    await site.start("node2", ...site.keyFlags("node2"));
    await site.until("node1 is removed", async () => {
      return (await site.attempt("cluster", "remove", "node1", ...site.at("node2"))).code === 0;
    });
    success(await site.client("node2").call("GET", `/pbft/log/${last}`));
  },
  TEST_MS,
);

test(
  "a validator that is added too early is refused for the quorum, whatever the other members say",
  async () => {
    await using site = await LedgerSite.create();
    await restoredLedger(site);
    const alone = `node1=127.0.0.1:${Number(new URL(site.url("node1")).port) + 1_000}`;
    await continueLedger(site, "keys", "keys2", "node1", "--nodes", alone);
    await site.start("node1", ...site.keyFlags("node1", "keys2"));
    await site.ready("node1");
    for (const id of ["node2", "node3"]) await site.join(id, ...certificateOf(site, id));
    const { stderr } = await site.attempt("ledger", "add", "node2", "--dir", site.path("keys2"), ...site.at("node1"));
    expect(stderr).toContain("The next set needs 2 validators");
  },
  TEST_MS,
);
