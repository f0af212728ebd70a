/** A release of the chart of 0.4.0, with a ledger and backups. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { executableOf, releases, sourceOf } from "../../support/releases/releases.ts";
import { Load } from "../load.ts";
import { block, client, forward, home, kubectl, NODES, run, until } from "../operator.ts";

const release = releases.find(({ version }) => version === "0.4.0")!;
let load: Load;

function withOldRelease(commands: string): string {
  return commands
    .replace("deploy/helm/mufakat", (chart) => Bun.$.escape(join(sourceOf(release), chart)))
    .replaceAll(/^mufakat /gm, `${Bun.$.escape(executableOf(release))} `);
}

test("the chart of 0.4.0 installs", async () => {
  await run(`${withOldRelease(block("Install"))} --set ledger.enabled=true`);
  await forward();
  for (const index of [0, 1, 2]) await run(withOldRelease(block("Back up every night", index)));
  load = new Load({ hasLedger: true });
  await until("messages in the old format", () => load.stored.length > 100);
});

test("--reuse-values would keep the long wait, and says so", async () => {
  await run("helm upgrade mufakat deploy/helm/mufakat --reuse-values --dry-run=server", "With stopWaitSeconds=86400");
});

test("the new chart upgrades it in place", async () => {
  const volumes = () => kubectl("get", "pvc", "-o=jsonpath={..volumeName}");
  const before = await volumes();
  await run(block("Upgrade"));
  expect(await volumes()).toBe(before);
  expect(await kubectl("get", "pods", NODES, "-o=jsonpath={..spec.terminationGracePeriodSeconds}")).toBe("150 150 150");
  expect(await kubectl("get", "pod", "mufakat-0", "-o=jsonpath={.spec..image}")).toEndWith(packageJson.version);
  await using cluster = client();
  await until("the full names", async () =>
    (await cluster.call("cluster.status", {})).members.every(({ address }) => address?.endsWith(".mufakat.svc:8001")),
  );
  await load.check();
});

test("it takes the values that the old chart refused, and backups go on", async () => {
  const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } };
  const preference = { matchExpressions: [{ key: "pool", operator: "Exists" }] };
  const values = {
    serviceAccountName: "own",
    commonLabels: { team: "shop" },
    affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, preference }] } },
    initContainers: [{ name: "first", image: "pause:local", command: ["true"], securityContext }],
    livenessProbe: { failureThreshold: 12 },
    backup: { podLabels: { cost: "low" }, podAnnotations: { sidecar: "false" } },
  };
  await Bun.write(join(home, "values.json"), JSON.stringify(values));
  await kubectl("create", "serviceaccount", "own");
  await run(block("Upgrade").replace("--reset-then-reuse-values", "$& --values values.json"));
  const labelled = `${NODES},team=shop,app.kubernetes.io/instance=mufakat`;
  expect(await kubectl("get", "pods", labelled, "-o=jsonpath={..spec.serviceAccountName}")).toBe("own own own");
  await run(block("Back up every night", 2));
  await load.finish();
});
