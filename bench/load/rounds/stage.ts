import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { jitSettings } from "../../../src/cli/commands/up/jit-settings.ts";
import { cleanEnvironment, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { projectRoot } from "../../../test/support/source-files.ts";
import { onExit } from "../servers/on-exit.ts";
import { cpuSecondsOf, peakMiBOf, residentMiBOf } from "../servers/usage.ts";

/** A smoke test divides the sizes of states by this number. */
const QUICK_DIVISOR = 100;
const CLOSE_AFTER_FAILURE_MS = 10_000;

const endedOnPurpose = new WeakSet<Bun.Subprocess>();

/** Owns the servers, clients and files of some workloads, and removes them when it is disposed or the process exits. */
export class Stage implements AsyncDisposable {
  /** Clients that live longer than a turn. They close before the servers stop. */
  readonly clients = new AsyncDisposableStack();
  /** Set when a peer has failed. Its clients may then throw or hang when they close. */
  hasFailedPeer = false;
  private readonly root = mkdtempSync(join(tmpdir(), "mufakat-bench-"));
  private readonly logs = new Map<Bun.Subprocess, string>();
  private readonly nodes: Bun.Subprocess[] = [];
  private readonly started = new Map<unknown, Promise<unknown>>();
  private directories = 0;
  private readonly remove = onExit(() => {
    for (const server of this.logs.keys()) server.kill("SIGKILL");
    rmSync(this.root, { recursive: true, force: true, maxRetries: 3 });
  });

  /**
   * @param disk the prefix of every server's command: see `slowDisk`
   * @param profiles a folder in which nodes and clients leave their CPU profiles
   */
  constructor(
    readonly program: Program,
    private disk: readonly string[],
    private readonly isQuick: boolean,
    readonly checkout: string = projectRoot,
    readonly profiles?: string,
  ) {}

  /** Another stage for the same program, for a turn that needs servers of its own. */
  fresh(): Stage {
    return new Stage(this.program, this.disk, this.isQuick, this.checkout, this.profiles);
  }

  /** Calls `start` on the first use of the key, so that turns, contenders and workloads can share its result. */
  once<Value>(key: unknown, start: () => Promise<Value>): Promise<Value> {
    if (!this.started.has(key)) this.started.set(key, start());
    return this.started.get(key) as Promise<Value>;
  }

  /** The number of keys, locks or messages to use. It is smaller in a smoke test. */
  sized(count: number): number {
    return this.isQuick ? Math.ceil(count / QUICK_DIVISOR) : count;
  }

  newDirectory(): string {
    const directory = join(this.root, String(this.directories++));
    mkdirSync(directory, { mode: 0o700 });
    return directory;
  }

  spawn(
    command: readonly string[],
    variables: Readonly<Record<string, string | undefined>> = {},
    cwd: string = process.cwd(),
  ): Bun.Subprocess {
    const path = join(this.root, `${this.logs.size}.log`);
    const log = openSync(path, "a");
    const env = { ...cleanEnvironment(), ...variables };
    const server = Bun.spawn([...this.disk, ...command], { stdio: ["ignore", log, log], env, cwd });
    closeSync(log);
    this.logs.set(server, path);
    return server;
  }

  /** Starts a node of mufakat with the JIT setting that `up`, the image and the unit give it. */
  serve(flags: readonly string[]): Bun.Subprocess {
    const folder = this.profiles && join(this.profiles, `node-${this.nodes.length + 1}`);
    // Bun writes a profile into the working directory. BUN_OPTIONS cannot name a folder that has a space.
    if (folder !== undefined) mkdirSync(folder, { recursive: true });
    const profiling = folder === undefined ? {} : { BUN_OPTIONS: "--cpu-prof --cpu-prof-md" };
    const node = this.spawn(
      [...this.program, "serve", ...flags],
      { ...jitSettings(process.env), ...profiling },
      folder,
    );
    this.nodes.push(node);
    return node;
  }

  /** Gives another disk to the servers that `start` spawns before it returns. */
  withDisk(disk: readonly string[], start: () => void): void {
    const usual = this.disk;
    this.disk = disk;
    try {
      start();
    } finally {
      this.disk = usual;
    }
  }

  /** The process ids of all running servers, including the peers'. */
  get serverPids(): number[] {
    return [...this.logs.keys()].filter(isRunning).map(({ pid }) => pid);
  }

  /** The nodes' memory, and their CPU time beyond `cpuBefore`. @throws if a node has ended by itself */
  nodeUsage(cpuBefore: number): Record<"cpuSeconds" | "residentMiB" | "peakMiB", number> {
    this.checkNodes();
    const pids = this.nodePids;
    return { cpuSeconds: cpuSecondsOf(pids) - cpuBefore, residentMiB: residentMiBOf(pids), peakMiB: peakMiBOf(pids) };
  }

  /** The process ids of mufakat's running nodes. */
  get nodePids(): number[] {
    return this.nodes.filter(isRunning).map(({ pid }) => pid);
  }

  /** @throws if a node has ended by itself, because the others would then look cheaper or faster than they are */
  checkNodes(): void {
    const dead = this.nodes.find((node) => !isRunning(node) && !endedOnPurpose.has(node));
    if (dead === undefined) return;
    const how = dead.signalCode ?? `code ${dead.exitCode}`;
    throw new Error(`A node of ${this.program[0]} has ended with ${how}. Its log ends:\n${this.commandOutput(dead)}`);
  }

  /** The end of a server's output, for error messages. */
  commandOutput(server: Bun.Subprocess): string {
    return readFileSync(this.logs.get(server) ?? "", "utf8").slice(-1_000);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.clients.disposeAsync();
    await (this.hasFailedPeer
      ? Promise.race([closed.catch(console.error), Bun.sleep(CLOSE_AFTER_FAILURE_MS)])
      : closed);
    if (this.profiles !== undefined) {
      // A node writes its profile only when it stops in order.
      for (const node of this.nodes) node.kill("SIGTERM");
      await Promise.all(this.nodes.map((node) => node.exited));
    }
    for (const server of this.logs.keys()) server.kill("SIGKILL");
    await Promise.all([...this.logs.keys()].map((server) => server.exited));
    this.remove();
  }
}

export function endOnPurpose(server: Bun.Subprocess, signal: NodeJS.Signals): void {
  endedOnPurpose.add(server);
  server.kill(signal);
}

export function isRunning(server: Bun.Subprocess): boolean {
  return server.exitCode === null && server.signalCode === null;
}
