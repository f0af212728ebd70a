/** An installation of the last release's chart, with a ledger and backups. Each test builds on the earlier ones. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { executableOf, lastRelease, sourceOf } from "../../support/releases/releases.ts";
import { Load } from "../load.ts";
import { block, forward, home, kubectl, NODES, run, until } from "../operator.ts";

let load: Load;

function withLastRelease(commands: string): string {
  return commands
    .replace("deploy/helm/mufakat", (chart) => Bun.$.escape(join(sourceOf(lastRelease), chart)))
    .replaceAll(/^mufakat /gm, `${Bun.$.escape(executableOf(lastRelease))} `);
}

test("the last release's chart installs", async () => {
  await run(`${withLastRelease(block("Install"))} --set ledger.enabled=true`);
  await forward();
  for (const index of [0, 1, 2]) await run(withLastRelease(block("Back up every night", index)));
  load = new Load({ hasLedger: true });
  await until("stored messages", () => load.stored.length > 100);
});

test("the new chart upgrades it in place", async () => {
  const volumes = () => kubectl("get", "pvc", "-o=jsonpath={..volumeName}");
  const before = await volumes();
  await run(block("Upgrade"));
  expect(await volumes()).toBe(before);
  expect(await kubectl("get", "pod", "mufakat-0", "-o=jsonpath={.spec..image}")).toEndWith(packageJson.version);
  await load.check();
});

test("it takes new values, and backups go on", async () => {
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
