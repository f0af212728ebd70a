/** Checks the files in deploy/ without deploying them: they must be well-formed and match the program's settings. */
import { describe, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { chmodSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { createGuard } from "../../../routes/http/guard.ts";
import { nodeVariables } from "../../../src/node/settings/node-configuration.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { backupPod } from "../../support/containers/backup-jobs.ts";
import { faultsOf, type Manifest } from "../../support/containers/kubernetes-types.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const deploy = (name: string) => readFileSync(join(projectRoot, "deploy", name), "utf8");

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

describe("deploy/kubernetes.yaml", () => {
  const manifests = Bun.YAML.parse(deploy("kubernetes.yaml")) as Manifest[];

  test("matches the Kubernetes API types", () => {
    expect(manifests.map(({ kind }) => kind)).toEqual([
      "NetworkPolicy",
      "PodDisruptionBudget",
      "Service",
      "Service",
      "StatefulSet",
    ]);
    expect(faultsOf(manifests)).toBe("");
  });

  test("fails the check with a misspelled field", () => {
    const [service] = structuredClone(manifests.filter(({ kind }) => kind === "Service")) as unknown as [
      Manifest & { spec: Record<string, unknown> },
    ];
    service.spec["selektor"] = service.spec["selector"];
    expect(faultsOf([service])).toContain("selektor");
  });

  const set = manifests.at(-1) as unknown as {
    spec: { replicas: number; template: { spec: { containers: [{ image: string; env: Variable[] }] } } };
  };
  const [{ image, env }] = set.spec.template.spec.containers;

  /** Expands `$(NAME)` from earlier variables, as Kubernetes does. */
  const variablesOf = (pod: Record<string, string>): Record<string, string> => {
    const made: Record<string, string> = {};
    for (const { name, value, valueFrom } of env) {
      const text = value ?? pod[valueFrom?.fieldRef.fieldPath ?? ""] ?? "";
      made[name] = text.replaceAll(/\$\((\w+)\)/g, (reference, other: string) => made[other] ?? reference);
    }
    return made;
  };

  test("stops a pod within minutes, and lets a drain evict one that is not ready", () => {
    expect(set.spec.template.spec).toMatchObject({ terminationGracePeriodSeconds: 150 });
    expect(manifests[1]).toMatchObject({ spec: { maxUnavailable: 1, unhealthyPodEvictionPolicy: "AlwaysAllow" } });
  });

  test("makes each node accept all its DNS names, in any namespace", () => {
    const variables = variablesOf({ "metadata.name": "mufakat-0", "metadata.namespace": "prod" });
    const guard = createGuard((variables["MUFAKAT_HOSTS"] ?? "").split(","));
    expect(variables["MUFAKAT_ADVERTISE"]).toBe("mufakat-0.mufakat-nodes.prod.svc:8001");
    for (const name of ["mufakat", "mufakat-0.mufakat-nodes"]) {
      for (const domain of ["", ".prod", ".prod.svc", ".prod.svc.cluster.local"]) {
        const host = `${name}${domain}:8001`;
        expect(() => guard(new Request("http://localhost", { headers: { host } })), host).not.toThrow();
      }
    }
  });

  test("gives each node a valid configuration with the keys of `init --kubernetes`", async () => {
    using keys = temporaryDirectory();
    expect((await cli(["init", keys.path, "--kubernetes", "default/mufakat"])).code).toBe(0);
    expect(image).toBe(`mufakat:${packageJson.version}`);
    for (let node = 0; node < set.spec.replicas; node++) {
      const variables = variablesOf({ "metadata.name": `mufakat-${node}`, "metadata.namespace": "default" });
      const own = `mufakat-${node}.tls.pem`;
      expect(deploy("kubernetes.yaml")).toContain(`{ key: ${own}, path: ${own} }`);
      expect(variables["MUFAKAT_TLS"]).toBe(`/etc/mufakat/${own}`);
      const certificate = new X509Certificate(readFileSync(join(keys.path, own)));
      for (const name of ["mufakat", `mufakat-${node}.mufakat-nodes`]) {
        for (const domain of ["", ".default", ".default.svc", ".default.svc.cluster.local"])
          expect(certificate.checkHost(name + domain)).toBe(name + domain);
      }
      chmodSync(join(keys.path, own), Number(/defaultMode: (\d+)/.exec(deploy("kubernetes.yaml"))?.[1]));
      const environment = {
        ...variables,
        MUFAKAT_TLS: join(keys.path, own),
        MUFAKAT_ACCESS: join(keys.path, "access.json"),
        MUFAKAT_LISTEN: "[::]:8001",
        MUFAKAT_PEER_LISTEN: "[::]:9001",
      };
      const { code, stdout, stderr } = await cli(["serve", "--check"], { environment });
      expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
      expect(stdout).toContain("quorum    2 of 3");
    }
  });
});

describe("deploy/kubernetes-backup.yaml", () => {
  test("matches the Kubernetes API types", () => {
    expect(faultsOf(Bun.YAML.parse(deploy("kubernetes-backup.yaml")) as Manifest[])).toBe("");
  });

  test("runs this version as a client, and asks the nodes of kubernetes.yaml", () => {
    const { metadata, spec } = backupPod();
    expect(metadata.labels).toMatchObject({ "app.kubernetes.io/name": "mufakat-backup", "mufakat-client": "true" });
    for (const { image } of [...spec.initContainers, ...spec.containers]) {
      expect(image).toBe(`mufakat:${packageJson.version}`);
    }
    const urls = spec.containers[0]?.env?.find(({ name }) => name === "MUFAKAT_URL")?.value.split(",") ?? [];
    expect(urls).toHaveLength(3);
    for (const url of urls) expect(deploy("kubernetes.yaml")).toContain(`=${new URL(url).hostname}:9001`);
  });
});

describe("as shipped", () => {
  const composeFiles = [
    "compose.yaml",
    "compose.four.yaml",
    "compose.five.yaml",
    "compose.redis.yaml",
    "compose.sentinel.yaml",
  ];

  test.each([
    ...composeFiles,
    "compose.node.yaml",
    "kubernetes.yaml",
    "kubernetes-backup.yaml",
    "mufakat.service",
    "mufakat-backup.service",
    "Dockerfile",
  ])("%s is not insecure, and gives no node the CA's key or the admin token", (name) => {
    const active = deploy(name)
      .replaceAll(/#.*/g, "")
      .replace(/MUFAKAT_INSECURE: \$\{MUFAKAT_INSECURE:-\}/, "");
    expect(active).not.toMatch(/insecure|ca\.key|admin\.token|httpGet(?!.*HTTPS)/i);
  });

  test.each(["compose.node.yaml", "mufakat.service"])("%s leaves a node time to shut down after its wait", (name) => {
    const waitSeconds = Number(/MUFAKAT_STOP_WAIT(?:=|: ")(\d+)/.exec(deploy(name))?.[1]);
    const graceSeconds = Number(/(?:TimeoutStopSec=|stop_grace_period: )(\d+)/.exec(deploy(name))?.[1]);
    expect(graceSeconds - waitSeconds).toBe(30);
  });

  test.each(composeFiles)("%s gives each node only its own keys", (name) => {
    const { services } = Bun.YAML.parse(deploy(name)) as { services: Record<string, { secrets: string[] }> };
    for (const [id, { secrets }] of Object.entries(services).filter(([service]) => service.startsWith("node"))) {
      expect(new Set(secrets.join().match(/node\d/g))).toEqual(new Set([id]));
    }
  });
});

describe("the variables under deploy/", () => {
  const file = (name: string) =>
    Object.fromEntries(
      deploy(name)
        .split("\n")
        .flatMap((line) => (/^#?([A-Z_]+)=(.*)$/.exec(line) ? [line.replace(/^#/, "").split(/=(.*)/, 2)] : [])),
    ) as Record<string, string>;

  test("in .env.example are exactly the node's settings", () => {
    const own = nodeVariables.filter((name) => name.startsWith("MUFAKAT_"));
    expect(Object.keys(file(".env.example")).toSorted()).toEqual([...own].toSorted());
  });

  test.each(readdirSync(join(projectRoot, "deploy")).filter((name) => name.startsWith(".env.node")))(
    "in %s configure one node of three",
    async (name) => {
      const { code, stdout } = await cli(["serve", "--check"], { environment: file(name) });
      expect(code).toBe(0);
      expect(stdout).toContain(name.replace(".env.", ""));
      expect(stdout).toContain("quorum    2 of 3");
    },
  );
});

describe("the systemd units", () => {
  test("prevent restarts of a node after permanent errors", () => {
    expect(deploy("mufakat.service")).toContain("\nRestartPreventExitStatus=64 78\n");
    expect(deploy("mufakat.service")).toContain("\nStartLimitIntervalSec=0\n");
  });

  test.if(has("systemd-analyze")).each(["mufakat.service", "mufakat-backup.service", "mufakat-backup.timer"])(
    "%s passes systemd-analyze verify",
    (name) => {
      const { stderr } = Bun.spawnSync(["systemd-analyze", "verify", join(projectRoot, "deploy", name)]);
      const lines = stderr
        .toString()
        .trim()
        .split("\n")
        .filter((line) => line.includes(name));
      expect(lines.filter((line) => !line.includes("is not executable: No such file"))).toEqual([]);
    },
  );
});
