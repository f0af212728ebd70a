/** `npm run test:kubernetes [SCENARIO…]` runs each scenario on a new Kubernetes cluster; see docs/internals/testing.md. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildImage } from "../../deploy/build/build-image.ts";
import { output } from "../../deploy/build/command.ts";
import packageJson from "../../package.json" with { type: "json" };
import { baseImage, removeImage } from "../support/containers/docker.ts";
import { has } from "../support/needs.ts";
import { executableOf, lastRelease } from "../support/releases/releases.ts";

const SCENARIOS: Record<string, { machines: number; namespace: string }> = {
  "chart-upgrade": { machines: 3, namespace: "mufakat" },
  defaults: { machines: 3, namespace: "mufakat" },
  namespaces: { machines: 1, namespace: "staging" },
  "new-site": { machines: 3, namespace: "mufakat" },
  "off-site": { machines: 3, namespace: "mufakat" },
  operations: { machines: 5, namespace: "mufakat" },
  upgrade: { machines: 3, namespace: "default" },
  variants: { machines: 3, namespace: "mufakat" },
};
/** No registry has this name. The kubelets get the images from a file. */
const REGISTRY = "images.test";

async function cluster(...inputs: string[]): Promise<boolean> {
  const script = join(import.meta.dir, "kubernetes-up.sh");
  return (await Bun.spawn([script, ...inputs], { stdio: ["ignore", "inherit", "inherit"] }).exited) === 0;
}

/** This machine's rclone and its libraries, in place of the public image. */
function rcloneImage(): string {
  const tag = `${REGISTRY}/rclone:test`;
  const program = Bun.which("rclone")!;
  const libraries = Bun.spawnSync(["ldd", program]).stdout.toString().match(/\/\S+/g) ?? [];
  const archive = join(scratch, "rclone.tar");
  output(
    "tar",
    "--create",
    "--dereference",
    "--file",
    archive,
    "--directory=/",
    ...[program, ...libraries].map((path) => path.slice(1)),
  );
  output("docker", "import", "--change", `ENTRYPOINT ["${program}"]`, archive, tag);
  return tag;
}

function saveImages(file: string): void {
  const base = baseImage();
  const tags = [`${REGISTRY}/mufakat:${packageJson.version}`];
  buildImage({ base, tags });
  const released = `${REGISTRY}/mufakat:${lastRelease.version}`;
  buildImage({ base, tags: [released], executable: executableOf(lastRelease) });
  tags.push(released, rcloneImage());
  output("docker", "save", "--output", file, ...tags);
  for (const tag of tags) removeImage(tag);
}

async function passes(name: string, directory: string, images: string): Promise<boolean> {
  const { machines, namespace } = SCENARIOS[name]!;
  // With these search domains, the test's clients resolve names as a pod in that namespace does.
  const environment = [
    `LOCALDOMAIN=${namespace}.svc.cluster.local svc.cluster.local cluster.local`,
    `REGISTRY=${REGISTRY}`,
  ];
  const test = [process.execPath, "test", "--bail", "--timeout=900000", join(import.meta.dir, `scenarios/${name}.ts`)];
  const interrupted = (): void => void cluster("down", directory).then(() => process.exit(130));
  process.on("SIGINT", interrupted).on("SIGTERM", interrupted);
  try {
    return (
      (await cluster("up", directory, String(machines))) &&
      (await cluster("load", directory, images)) &&
      (await cluster("enter", directory, "env", ...environment, ...test))
    );
  } finally {
    await cluster("down", directory);
    process.off("SIGINT", interrupted).off("SIGTERM", interrupted);
  }
}

const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SCENARIOS);
if (chosen.some((name) => !(name in SCENARIOS))) {
  console.error(`The scenarios are ${Object.keys(SCENARIOS).join(", ")}.`);
  process.exit(64);
}
if (!has("namespaces", "age", "rclone", "docker", "helm", "history", "openssl", "redis-server")) {
  console.error("docs/internals/testing.md lists what this test needs.");
  process.exit(1);
}

const scratch = mkdtempSync(join(tmpdir(), "mufakat-kubernetes-"));
const images = join(scratch, "images.tar");
saveImages(images);
const failed: string[] = [];
for (const name of chosen) if (!(await passes(name, join(scratch, name), images))) failed.push(name);
if (failed.length === 0) rmSync(scratch, { recursive: true });
else console.error(`Failed: ${failed.join(", ")}. The logs and volumes are in ${scratch}.`);
console.log(`${chosen.length - failed.length} passed, ${failed.length} failed`);
process.exit(failed.length === 0 ? 0 : 1);
