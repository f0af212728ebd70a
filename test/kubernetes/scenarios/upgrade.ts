/** A cluster without a ledger that began with the last release's manifest. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { executableOf, lastRelease, sourceOf } from "../../support/releases/releases.ts";
import { expectStored, Load } from "../load.ts";
import { block, client, containersOf, forward, kubectl, run, until } from "../operator.ts";

const HEADING = "Upgrade the plain manifest";
let load: Load;

/** Makes the commands apply a copy of `manifest` that names the test's image. */
function withImage(commands: string, manifest: string): string {
  return commands.replace(
    "deploy/kubernetes.yaml",
    () => `<(sed "/image:/s|mufakat:|$REGISTRY/&|" ${Bun.$.escape(manifest)})`,
  );
}

test("the last release starts from its manifest", async () => {
  const mufakat = Bun.$.escape(executableOf(lastRelease));
  await run(`${mufakat} init keys --kubernetes default/mufakat`);
  await run(`${mufakat} certs secret mufakat --dir keys | kubectl create -f -`);
  await run(
    withImage("kubectl apply -f deploy/kubernetes.yaml", join(sourceOf(lastRelease), "deploy/kubernetes.yaml")),
  );
  await run("kubectl rollout status statefulset/mufakat");
  await forward();
  load = new Load({ hasLedger: false });
  await until("stored messages", () => load.stored.length > 100);
});

test("the new manifest upgrades it", async () => {
  await run(withImage(block(HEADING, 0), "deploy/kubernetes.yaml"));
  await run("mufakat status --wait-for 3");
  const metrics = 'curl --cacert keys/ca.pem -H "Authorization: Bearer $(cat keys/admin.token)" "$MUFAKAT_URL/metrics"';
  await run(`until ${metrics} | grep 'feature_level{group="0"}' | grep -v ' ${lastRelease.level}$'; do sleep 1; done`);
  await load.check();
});

test("Helm takes it over without a restart", async () => {
  const containers = await containersOf(0, 1, 2);
  await run(`${block(HEADING, 1)} --set image.repository="$REGISTRY/mufakat"`);
  await run(block("Upgrade"));
  expect(await containersOf(0, 1, 2)).toBe(containers);
  await load.finish();
});

async function store(number: number): Promise<void> {
  await using cluster = client();
  await cluster.queue("stored-0").publish(number);
}

test("it recovers from one survivor", async () => {
  await store(-1);
  await run(`${block("Recover from one survivor", 0)} && kubectl rollout status statefulset/mufakat`);
  await run(block("Recover from one survivor", 1));
  // A pod without a bound volume could take the survivor's machine.
  expect(await kubectl("get", "pvc", "-o=jsonpath={..phase}")).toBe("Bound Bound Bound");
  await run(block("Recover from one survivor", 2));
  await run(block("Let pods join"));
  await run(block("Restore", 4));
  await expectStored([-1]);
});

test("it recovers on the survivor's machine alone", async () => {
  await store(-2);
  const machineOf = (pod: string) => kubectl("get", "pod", pod, "-o=jsonpath={.spec.nodeName}");
  await run(`kubectl cordon ${await machineOf("mufakat-0")} ${await machineOf("mufakat-1")}`);
  await run(block("Too few machines"));
  await run(block("Recover from one survivor", 0));
  await run("kubectl wait pod/mufakat-2 --for=create && kubectl wait pod/mufakat-2 --for=condition=Ready --timeout=2m");
  for (const index of [1, 2]) await run(block("Recover from one survivor", index));
  // A pod that the scheduler has refused once may wait five minutes for its next try.
  for (const pod of ["mufakat-0", "mufakat-1"]) expect(await machineOf(pod)).toBe(await machineOf("mufakat-2"));
  await run(block("Let pods join"));
  await run(block("Restore", 4));
  await expectStored([-2]);
});
