/** Repairs, scales and restores a cluster whose nodes all have the same settings, as the pods of a StatefulSet do. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { callNode } from "../../../src/node/server/plumbing/outgoing/node-client.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { defaultProgram } from "../../support/cluster/process-cluster.ts";
import { StatefulSet } from "../../support/cluster/stateful-set.ts";

const TIMEOUT = { timeoutMs: 5_000 };

async function expectRefusal(set: StatefulSet, pod: number, cause: RegExp): Promise<void> {
  expect(await set.exit(pod)).toBe(78);
  expect(set.log(pod)).toMatch(cause);
  expect(set.files(pod)).toEqual(["lost+found"]);
}

/** The pod keeps only its incarnation, which another initial member may have recorded. */
async function expectRefusalByRestored(set: StatefulSet, pod: number): Promise<void> {
  expect(await set.exit(pod)).toBe(78);
  expect(set.log(pod)).toContain("If pod-0 was restored");
  expect(set.files(pod).toSorted()).toEqual(["lost+found", "unused"]);
}

async function logged(set: StatefulSet, pod: number, text: string): Promise<void> {
  await set.until(`pod-${pod} logs ${text}`, () => set.log(pod).includes(text));
}

/** Waits until the cluster has that many voters, and every shard has all its replicas. */
async function settled(set: StatefulSet, size: number): Promise<void> {
  await set.until(`${size} voters are in sync`, async () => {
    const target = { url: set.url(0), ...set.credentials };
    const { members, groups } = await callNode(target, "cluster.status", { detail: "all" }, TIMEOUT);
    const isInSync = groups.slice(1).every((shard) => shard.in_sync?.length === Math.min(size, 3));
    return isInSync && members.filter(({ role }) => role === "voter").length === size;
  });
}

async function joinPods(set: StatefulSet, size: number, ...pods: number[]): Promise<void> {
  set.variables = set.joining;
  await set.ready(...pods);
  await settled(set, size);
  set.variables = {};
}

async function restart(set: StatefulSet, ...pods: number[]): Promise<void> {
  await set.kill(...pods);
  await set.ready(...pods);
}

async function shrinkToThree(set: StatefulSet): Promise<void> {
  for (const pod of [4, 3]) await set.run("cluster", "remove", `pod-${pod}`);
  await set.wipe(3, 4);
}

async function signs(set: StatefulSet, pod: number): Promise<boolean> {
  return (await callNode({ url: set.url(pod), ...set.credentials }, "ledger.status", {}, TIMEOUT)).signs;
}

/** Appends an entry through one pod, and reads it back. */
async function append(set: StatefulSet, pod: number): Promise<number> {
  const genesis = readFileSync(join(set.ledgerKeys, "genesis.json"), "utf8");
  await using cluster = connect(set.url(pod), set.credentials);
  const { sequence } = await cluster.ledger.submit({ pod }, { genesis });
  await set.until("the entry can be read", () => cluster.ledger.entry(sequence, { genesis }));
  return sequence;
}

/** Takes a backup, loses every volume, and restores into that of pod 0. */
async function restore(set: StatefulSet): Promise<void> {
  const file = join(set.directory, "backup");
  await set.run("backup", file);
  await set.wipe(0, 1, 2, 3, 4);
  const run = await runCommand([
    ...defaultProgram(),
    "restore",
    file,
    "--data",
    set.volume(0),
    "--id",
    "pod-0",
    "--json",
  ]);
  writeFileSync(set.tokenFile, (JSON.parse(run.stdout) as { admin_token: string }).admin_token);
}

test("a validator loses its volume, and the cluster grows by a validator and by a node without a key", async () => {
  await using set = await StatefulSet.install(3, true);
  await set.ready(0, 1, 2);
  await settled(set, 3);
  await append(set, 2);
  await set.wipe(2);
  await expectRefusal(set, 2, /cluster replace pod-2/);
  set.variables = set.joining;
  set.start(2);
  await logged(set, 2, "mufakat cluster replace pod-2");
  expect([await set.statusOf(2, "/healthz"), await set.statusOf(2, "/readyz")]).toEqual([200, 503]);
  await set.run("cluster", "replace", "pod-2");
  await joinPods(set, 3, 2);
  expect(await signs(set, 2)).toBe(false);
  await set.run("ledger", "rotate", "pod-2", "--dir", set.keys);
  await restart(set, 2);
  await set.until("pod-2 signs", () => signs(set, 2));

  await expectRefusal(set, 3, /does not list this node pod-3.*MUFAKAT_JOIN/);
  await joinPods(set, 5, 3, 4);
  await using cluster = connect(set.url(4), set.credentials);
  expect((await cluster.ledger.entry(1)).sequence).toBe(1);
  await append(set, 4);
  await set.run("ledger", "add", "pod-3", "--dir", set.keys);
  await restart(set, 3);
  await set.until("pod-3 signs", () => signs(set, 3));
  await append(set, 3);
});

// Rule M1.
test("empty initial members create no second cluster beside a restored node, whose ledger goes on", async () => {
  await using set = await StatefulSet.install(3, true);
  await set.ready(0, 1, 2);
  await settled(set, 3);
  const kept = await append(set, 1);
  await restore(set);
  set.start(1, 2);
  for (const pod of [1, 2]) await logged(set, pod, "cannot reach peer");
  await set.kill(2);
  await Promise.all([expectRefusalByRestored(set, 1), set.ready(0)]);
  expect(await signs(set, 0)).toBe(false);

  const successor = join(set.directory, "keys2");
  await set.run("ledger", "continue", successor, "--dir", set.keys);
  set.ledgerKeys = successor;
  await set.kill(0);
  // Pod 2 was killed before any node could refuse it.
  expect(set.files(2)).toContain("identity.json");
  await joinPods(set, 3, 0, 1, 2);
  for (const pod of [0, 1, 2]) await set.until(`pod-${pod} signs`, () => signs(set, pod));
  expect(await append(set, 2)).toBeGreaterThan(kept);
});

test("two initial members that lose their volumes at once are both refused", async () => {
  await using set = await StatefulSet.install(3, false);
  await set.ready(0, 1, 2);
  await settled(set, 3);
  await set.wipe(1, 2);
  await Promise.all([1, 2].map((pod) => expectRefusal(set, pod, /was wiped/)));
});

test("five initial members shrink to three, restart, grow again, replace a node and are restored", async () => {
  await using set = await StatefulSet.install(5, false);
  await set.ready(0, 1, 2, 3, 4);
  await settled(set, 5);
  await shrinkToThree(set);
  await restart(set, 0, 1, 2);
  await Promise.all([3, 4].map((pod) => expectRefusal(set, pod, /was removed/)));
  await joinPods(set, 5, 3, 4);

  await set.wipe(1);
  await set.run("cluster", "replace", "pod-1");
  await expectRefusal(set, 1, /was removed/);
  await joinPods(set, 5, 1);

  await restore(set);
  await set.ready(0);
  await Promise.all([1, 2].map((pod) => expectRefusalByRestored(set, pod)));
  await joinPods(set, 3, 1, 2);
  await restart(set, 0, 1, 2);
});

test("one initial member grows, shrinks and grows again, and members restart with a void token or without --join", async () => {
  await using set = await StatefulSet.install(1, false);
  await set.ready(0);
  await expectRefusal(set, 1, /does not list this node pod-1/);
  await joinPods(set, 3, 1, 2);
  await set.run("cluster", "remove", "pod-2");
  // A node that has voted keeps its data.
  expect(await set.exit(2)).toBe(78);
  expect(set.files(2)).toContain("wal");
  await set.wipe(2);
  await joinPods(set, 3, 2);
  await restart(set, 2);
  set.variables = { ...set.joining, MUFAKAT_TOKEN: "void" };
  await restart(set, 1);
});
