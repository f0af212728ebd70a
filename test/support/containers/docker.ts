import { join } from "node:path";
import { projectRoot } from "../source-files.ts";

const PUBLIC_BASE = "gcr.io/distroless/base-nossl-debian13";
const STAND_IN_BASE = "mufakat-test/glibc-base";
const RYUK = "testcontainers/ryuk";
const PULL_TIMEOUT_MS = 60_000;

function docker(inputs: readonly string[], timeoutMs = 30_000): { ok: boolean; output: string } {
  try {
    const result = Bun.spawnSync(["docker", ...inputs], { timeout: timeoutMs, stderr: "ignore" });
    return { ok: result.exitCode === 0, output: result.stdout.toString().trim() };
  } catch {
    return { ok: false, output: "" };
  }
}

/** Whether a Docker daemon answers that runs Linux containers. */
export function hasDocker(): boolean {
  return docker(["info", "--format", "{{.OSType}}"]).output === "linux";
}

/** Compose v1 or v2, whichever is installed. */
export const compose = Bun.which("docker-compose") === null ? ["docker", "compose"] : ["docker-compose"];

/** The command of Compose 2 or later: the program that MUFAKAT_TEST_COMPOSE names, or else Docker's plugin. */
export function composeV2(): string[] | undefined {
  const program = process.env["MUFAKAT_TEST_COMPOSE"];
  if (program) return [program];
  return docker(["compose", "version"]).ok ? ["docker", "compose"] : undefined;
}

/** Also requires root, which alone can hand the keys to the image's user. */
export function hasCompose(): boolean {
  if (process.getuid?.() !== 0) return false;
  try {
    return Bun.spawnSync([...compose, "version"], { stdout: "ignore", stderr: "ignore" }).exitCode === 0;
  } catch {
    return false;
  }
}

/**
 * Points testcontainers at the daemon, and disables Ryuk, its cleanup container, unless that image is present: not every
 * machine can pull it. Call this before starting the first container.
 */
export function configureTestcontainers(): void {
  // testcontainers ignores Docker's contexts, through which Colima and others announce their socket.
  const host = docker(["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]).output;
  if (host.startsWith("unix://")) process.env["DOCKER_HOST"] ??= host;
  if (docker(["images", "-q", RYUK]).output === "") process.env["TESTCONTAINERS_RYUK_DISABLED"] = "true";
}

/** Returns the public image, or a stand-in if that is unavailable. @param script builds the stand-in */
function imageOr(standIn: string, published: string, script: string): string {
  if (docker(["image", "inspect", published]).ok) return published;
  if (docker(["image", "inspect", standIn]).ok) return standIn;
  if (docker(["pull", published], PULL_TIMEOUT_MS).ok) return published;
  if (process.platform !== "linux")
    throw new Error(`cannot pull ${published} in time: run \`docker pull ${published}\``);
  const path = join(projectRoot, "test/support", script);
  const made = Bun.spawnSync(["sh", path, standIn], { stdio: ["ignore", "inherit", "inherit"] });
  if (made.exitCode !== 0) throw new Error(`cannot pull ${published} or build a stand-in`);
  return standIn;
}

export function redisImage(): string {
  return imageOr("mufakat-test/redis", "redis:7.0.15", "redis/redis-image.sh");
}

/** The base of deploy/local/Dockerfile, or its stand-in. */
export function nodeImage(): string {
  return imageOr("mufakat-test/node-base", "node:26-trixie-slim", "containers/node-image.sh");
}

/** The base of deploy/Dockerfile, or its stand-in. */
export function baseImage(): string {
  return imageOr(STAND_IN_BASE, PUBLIC_BASE, "containers/glibc-base-image.sh");
}

export function removeImage(name: string): void {
  docker(["image", "rm", "--force", name]);
}
