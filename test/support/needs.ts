/** What some tests need from the machine. A test that lacks it is skipped, and test/run.ts prints the reason and the remedy. */
import { existsSync } from "node:fs";
import { relative } from "node:path";
import { namespacesMissing } from "./cluster/namespace-network.ts";
import { hasMountNamespaces } from "./cluster/read-only-machine.ts";
import { CopyingDisk, SmallDisk } from "./cluster/small-disk.ts";
import { composeV2, hasCompose, hasDocker } from "./containers/docker.ts";
import { postgresFolder } from "./postgres/postgres-server.ts";
import { pythonTools, sqsClients } from "./python/environments.ts";
import { hasHistory } from "./releases/releases.ts";
import { projectRoot, withSlashes } from "./source-files.ts";

/** Returns the reason and the remedy, or false if the machine meets the need. */
type Check = () => string | false;

function program(name: string, debianPackage: string = name): Check {
  return () => Bun.which(name) === null && `${name} is not on the PATH. Install it (on Debian: ${debianPackage}).`;
}

function condaProgram(name: string): Check {
  return () => Bun.which(name) === null && `${name} is not on the PATH. Install it, for example from conda-forge.`;
}

function canListenOn(hostname: string): boolean {
  try {
    Bun.listen({ hostname, port: 0, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}

const redisServer: Check = () =>
  process.platform === "win32"
    ? "These tests pause redis-server with a signal. Run them in WSL."
    : program("redis-server")();

const checks = {
  bash: program("bash"),
  actionlint: condaProgram("actionlint"),
  btrfs: () => !CopyingDisk.available && "No btrfs can be mounted. Run as root on Linux, with btrfs-progs.",
  buildx: () =>
    (Bun.which("docker") === null || !Bun.spawnSync(["docker", "buildx", "version"]).success) &&
    "Docker's buildx plugin is missing. Install it (on conda-forge: docker-buildx).",
  cc: program("cc", "gcc"),
  chromium: program("chromium"),
  compose: () => !hasCompose() && "Compose cannot be used. Install docker-compose, and run as root.",
  "compose 2": () =>
    composeV2() === undefined &&
    "Compose 2 is missing. Install Docker's plugin, or set MUFAKAT_TEST_COMPOSE to its path.",
  docker: () => !hasDocker() && "No Docker daemon for Linux containers answers. Install Docker and start it.",
  "docker or redis-server": () =>
    redisServer() !== false && !hasDocker() && "No Redis can be started. Start Docker, or install redis-server.",
  age: program("age"),
  ps: () => (process.platform === "win32" ? "Windows has no process groups." : program("ps", "procps")()),
  rclone: program("rclone"),
  git: program("git"),
  go: condaProgram("go"),
  haproxy: program("haproxy"),
  helm: condaProgram("helm"),
  history: () => !hasHistory() && "The releases' commits are missing. Use a git clone, and `git fetch --unshallow`.",
  java: program("javac", "default-jdk-headless"),
  linux: () => process.platform !== "linux" && "This system is not Linux. Run the tests in a Linux container.",
  "loopback range": () =>
    !canListenOn("127.0.0.2") &&
    "127.0.0.2 is not an address of this machine. On macOS, run `sudo ifconfig lo0 alias 127.0.0.2`.",
  "mount namespaces": () => !hasMountNamespaces() && "There are no mount namespaces. Run as root on Linux.",
  namespaces: () => {
    const reason = namespacesMissing();
    return reason !== undefined && `There are no network namespaces: ${reason}. Run as root, with ip and iptables.`;
  },
  nginx: program("nginx", "nginx-light"),
  "no root": () => process.getuid?.() === 0 && "File permissions do not apply to root. Run as another user.",
  openssl: () =>
    program("openssl")() ||
    (Bun.spawnSync(["openssl", "version"]).stdout.includes("LibreSSL") &&
      "openssl is LibreSSL, as on macOS, which has other flags. Put OpenSSL first on the PATH."),
  posix: () =>
    process.platform === "win32" &&
    "Windows lacks POSIX signals, shells, devices, file modes and unprivileged symbolic links. Run the tests in WSL.",
  postgres: () => !postgresFolder() && "PostgreSQL's initdb is missing. Install it (on Debian: postgresql).",
  prometheus: program("prometheus"),
  promtool: program("promtool", "prometheus"),
  pwsh: () => Bun.which("pwsh") === null && "pwsh is not on the PATH. Install PowerShell (on conda-forge: powershell).",
  "python clients": () => sqsClients.missing(),
  "python tools": () => pythonTools.missing(),
  qemu: () =>
    program("qemu-aarch64", "qemu-user")() ||
    (!existsSync("/usr/aarch64-linux-gnu") &&
      "The C library for arm64 is missing. Install it (on Debian: libc6-arm64-cross)."),
  "redis-server": redisServer,
  registry: () =>
    !Bun.spawnSync(["npm", "view", "hono", "name", "--fetch-retries=0", "--no-update-notifier"]).success &&
    "npm cannot reach its registry. Connect to the network, or configure a mirror.",
  "second user": () =>
    (process.getuid?.() !== 0 || Bun.which("setpriv") === null) &&
    "No process can be started as another user. Run as root on Linux, with setpriv.",
  strace: program("strace"),
  "systemd-analyze": program("systemd-analyze", "systemd"),
  tmpfs: () => !SmallDisk.available && "No small disk can be mounted. Run as root on Linux.",
  "valkey-server": condaProgram("valkey-server"),
  "redis-server-8": () =>
    Bun.which("redis-server-8") === null && "redis-server-8 is not on the PATH. Link that name to Redis 8.8 or later.",
  wine: () => program("wine", "wine and wine64")() || program("x86_64-w64-mingw32-ld", "binutils-mingw-w64-x86-64")(),
} satisfies Record<string, Check>;

/** Whether the machine meets all needs, as in `test.if(has("docker"))`. Prints a line for test/runner/report.ts if not. */
export function has(...needs: readonly (keyof typeof checks)[]): boolean {
  const reasons = needs.map((need) => checks[need]()).filter((reason) => reason !== false);
  for (const reason of reasons) console.warn(`SKIPPED in ${withSlashes(relative(projectRoot, Bun.main))}: ${reason}`);
  return reasons.length === 0;
}
