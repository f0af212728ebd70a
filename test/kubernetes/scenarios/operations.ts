/** The life of a cluster with a ledger, from its installation to its restore. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { expectStored, Load } from "../load.ts";
import { MajorityWatch } from "../majority-watch.ts";
import { block, client, containersOf, forward, kubectl, NODES, readKey, run, until, untilServed } from "../operator.ts";

const ZONES: Record<string, string> = { node1: "a", node2: "a", node3: "a", node4: "b", node5: "c" };
let load: Load;
let backedUp: number[];

test("the chart installs one pod in each zone", async () => {
  for (const [node, zone] of Object.entries(ZONES))
    await kubectl("label", "node", node, `topology.kubernetes.io/zone=${zone}`);
  await run(`${block("Install")} --set ledger.enabled=true`);
  await forward();
  await run("mufakat status", "3 of 3");
  const machines = (await kubectl("get", "pods", NODES, "-o=jsonpath={..nodeName}")).split(" ");
  expect(new Set(machines.map((node) => ZONES[node])).size).toBe(3);
  load = new Load({ hasLedger: true });
});

test("an upgrade to the long wait replaces the pods and keeps the keys", async () => {
  const secret = await kubectl("get", "secret", "mufakat", "-o=json");
  const containers = await containersOf(0);
  await run(block("Wait longer"));
  expect(await containersOf(0)).not.toBe(containers);
  expect(await kubectl("get", "secret", "mufakat", "-o=json")).toBe(secret);
  await load.check();
});

test("a rollout waits while a machine is drained", async () => {
  const machine = await kubectl("get", "pod", "mufakat-0", "-o=jsonpath={.spec.nodeName}");
  const containers = await containersOf(1, 2);
  await run(`kubectl drain ${machine} && kubectl rollout restart statefulset/mufakat`);
  await until("the wait", async () => /wait.*mufakat-0/.test(await kubectl("logs", "mufakat-2", "--tail=5")));
  // This outlasts the chart's default grace period.
  await run("! kubectl rollout status statefulset/mufakat --timeout=160s");
  expect(await containersOf(1, 2)).toBe(containers);
  await run(`kubectl uncordon ${machine} && kubectl rollout status statefulset/mufakat && mufakat status --wait-for 3`);
  await load.check();
});

test("a lost volume is replaced without a restart of another pod", async () => {
  const containers = await containersOf(0, 2);
  await run("kubectl delete pvc/data-mufakat-1 pod/mufakat-1");
  const restarts = "-o=jsonpath={.status.containerStatuses[0].restartCount}";
  await until("a refused start", async () => Number(await kubectl("get", "pod", "mufakat-1", restarts)) > 0);
  await run(block("Let pods join"));
  await run(block("Replace a lost volume", 0));
  await run(block("Replace a lost volume", 1));
  expect(await containersOf(0, 2)).toBe(containers);
  await load.check();
});

test("the cluster grows and shrinks without a restart", async () => {
  const containers = await containersOf(0, 1, 2);
  await run(block("Let pods join"));
  await run(block("Grow"), "5 of 5");
  await load.check();
  await run(block("Grow", 1));
  await run(block("Shrink", 0));
  await run(block("Shrink", 1), "3 of 3");
  expect(await containersOf(0, 1, 2)).toBe(containers);
  await load.check();
});

test("certificates are renewed without a restart", async () => {
  const containers = await containersOf(0, 1, 2);
  const before = readKey("mufakat-0.tls.pem");
  await run(block("Renew the certificates"));
  expect(readKey("mufakat-0.tls.pem")).not.toBe(before);
  await untilServed((pod) => `keys/${pod}.tls.pem`);
  expect(await containersOf(0, 1, 2)).toBe(containers);
  await load.check();
});

test("a backup is taken and fetched, and no confirmed message is missing", async () => {
  backedUp = [...load.stored];
  for (const index of [0, 1]) await run(block("Back up every night", index));
  const emptyFetch = `echo earlier > saved.backup\n{ ${block("Fetch a backup")}\n} || echo "status $?"`;
  await run(emptyFetch, "has no checked backup.", "status 1");
  await run("grep earlier saved.backup");
  await run(block("Back up every night", 2));
  // An interrupted fetch leaves its pod running, which must not block Helm.
  await run("kubectl scale deployment/mufakat-backup-files --replicas=1");
  await run(block("Back up every night", 1));
  await run(block("Fetch a backup"));
  await load.finish();
});

test("a restore brings back the messages and the ledger, and backups go on", async () => {
  const majority = new MajorityWatch();
  for (const index of [0, 1]) await run(block("Restore", index));
  // A repeated step is refused, and returns.
  await run(`! { ${block("Restore", 1)}\n}`, "holds the data of node");
  for (const index of [2, 3]) await run(block("Restore", index));
  await run(block("Let pods join"));
  await run(block("Restore", 4), "3 of 3");
  majority.stop();
  // This also shows that the watch can see an outage.
  expect(majority.outages).toBeGreaterThan(0);
  await expectStored(backedUp);
  await using cluster = client();
  const receipt = await cluster.ledger.submit({ restored: true }, { genesis: readKey("genesis.json") });
  expect(receipt.sequence).toBeGreaterThan(10);
  // The restore has voided the job's token, so the step fails instead of waiting for half an hour.
  await run(`! { ${block("Back up every night", 2)}\n}`, "timed out");
  for (const index of [0, 1, 2]) await run(block("Back up every night", index));
});

test("the same backup is restored again, although the ledger was continued since", async () => {
  for (const index of [0, 1]) await run(block("Restore", index));
  // Keys that were replaced after a compromise must not return.
  await run("for file in keys-until-*/ca.key keys-until-*/sqs.key; do echo retired > $file; done");
  // The block may be repeated.
  for (const _ of [1, 2]) await run(block("Return to earlier keys"));
  await run("! grep retired keys/ca.key keys/sqs.key");
  for (const index of [2, 3]) await run(block("Restore", index));
  await run(block("Let pods join"));
  await run(block("Restore", 4), "3 of 3");
  await expectStored(backedUp);
});

test("a backup volume is replaced", async () => {
  const volume = () => kubectl("get", "pvc", "mufakat-backup", "-o=jsonpath={.spec.volumeName}");
  const lost = await volume();
  await run(block("Replace a lost backup volume"));
  for (const index of [0, 1, 2]) await run(block("Back up every night", index));
  expect(await volume()).not.toBe(lost);
});

test("uninstalling stops all pods, and keeps the volumes", async () => {
  await run(block("Uninstall"));
  expect(await kubectl("get", "pods", NODES, "-o=name")).toBe("");
  expect((await kubectl("get", "pvc", "-o=name")).split("\n")).toHaveLength(4);
});
