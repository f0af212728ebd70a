import { constants } from "node:os";
import { runCli } from "../../../src/cli/application.ts";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import type { ReplicaId } from "../../../src/core/raft/types.ts";
import { SimNetwork } from "../../../src/sim/fakes/network.ts";
import { cliContext, TestSignals } from "../cli/cli-context.ts";
import { type ClusterNetwork, LoopbackNetwork } from "../cluster/cluster-network.ts";
import type { Launch, Launcher, NodeChild } from "../cluster/launcher.ts";
import { SkewedClock } from "../preloads/skewed-clock.ts";
import { DataDirectory, startSimulatedNode } from "./node.ts";
import type { SimProcess, World } from "./world.ts";

/** The time from the command until the program runs. */
const BOOT_MS = { min: 20, max: 150 };
const LINKS = { network: "connections", latencyMs: { min: 0.3, max: 2 }, slowFrames: 0.02 } as const;
/** The frames that a process has sent still arrive after its end, so its links break this much later. */
const LAST_FRAMES_MS = 10;
const FIRST_PORT = 10_000;

/** Loaded beforehand, because an `import()` takes real time and would end at a different virtual time in each run. */
export const commands = await loadCommands(["serve", "status"]);

/** What outlives a node's processes. */
interface Computer {
  readonly directory: DataDirectory;
  readonly clock: SkewedClock;
}

/** Runs the nodes of one `ProcessCluster` as simulated processes. Each runs the real `serve` command. */
export class SimulatedLauncher implements Launcher {
  private readonly computers = new Map<string, Computer>();
  private readonly processes = new Map<ReplicaId, SimProcess>();
  private readonly replicas = new Map<string, ReplicaId>();
  private readonly peers: SimNetwork;

  constructor(private readonly world: World) {
    const scheduler = {
      get nowMs() {
        return world.scheduler.nowMs;
      },
      after: (delayMs: number, replica: ReplicaId, run: () => void): void =>
        void (this.processes.get(replica) ?? world.kernel).after(delayMs, run),
    };
    const faultless = { loss: 0, duplication: 0, stragglers: 0 };
    // The engine reuses the bytes of a frame once it has sent them.
    this.peers = new SimNetwork(scheduler, world.random, { ...LINKS, ...faultless }, (_from, _to, frame) =>
      frame.slice(),
    );
  }

  ports(count: number): number[] {
    return Array.from({ length: count }, () => FIRST_PORT + this.world.nextSerial());
  }

  network(nodes: readonly { readonly id: string }[]): ClusterNetwork {
    // Initial members get their replica ids in the order of their names.
    for (const [at, id] of nodes
      .map((node) => node.id)
      .toSorted()
      .entries())
      this.replicas.set(id, at + 1);
    return new BlockingNetwork((from, to) => this.stall(from, to));
  }

  /** The clocks of a node, for faults to step and drift. */
  clockOf(id: string): SkewedClock {
    return this.computerOf(id).clock;
  }

  /** Makes each sync of a node's log take `delayMs` longer, also after a restart. */
  slowDisk(id: string, delayMs: number): void {
    this.computerOf(id).directory.syncDelayMs = delayMs;
  }

  /** Holds the frames of one direction back. @returns a function that lets them go */
  stall(from: string, to: string): () => void {
    return this.peers.block(this.replicas.get(from) ?? 0, this.replicas.get(to) ?? 0);
  }

  /** Ends both connections between two nodes, as their keepalives do when either direction drops packets. */
  disconnect(one: string, other: string): void {
    const [from = 0, to = 0] = [one, other].map((id) => this.replicas.get(id));
    this.peers.disconnect(from, to);
    this.peers.disconnect(to, from);
  }

  launch({ id, inputs, environment, write }: Launch): NodeChild {
    const { world, peers } = this;
    const { directory, clock } = this.computerOf(id);
    const startedMs = clock.monotonicMs();
    const process = world.spawn(id, {
      monotonicMs: () => clock.monotonicMs() - startedMs,
      wallMs: () => clock.wallMs(),
    });
    const child = new SimulatedChild(process);
    if (directory.owner?.isAlive === true) throw new Error(`${id} is running already.`);
    directory.owner = process;
    process.onEnd.add(() => {
      // A kill may stand for a power cut, which also loses what was written but not synced.
      const isPowerCut = child.signalCode === "SIGKILL" && world.random.chance(0.5);
      directory.disk.crash(isPowerCut ? "power" : "process", () => world.random.next());
    });
    const runs = (replica: ReplicaId): void => {
      this.processes.set(replica, process);
      process.onEnd.add(() => void world.kernel.after(LAST_FRAMES_MS, () => peers.detach(replica)));
    };
    const context = cliContext(
      { stdout: { write }, stderr: { write } },
      {
        environment,
        signals: child.signals,
        startNode: (configuration, log) => startSimulatedNode({ process, directory, peers, runs }, configuration, log),
      },
    );
    process.after(
      world.between(BOOT_MS.min, BOOT_MS.max),
      () => void runCli(inputs, context, commands).then((code) => child.exit(code)),
    );
    return child;
  }

  private computerOf(id: string): Computer {
    const { clock } = this.world;
    const computer = this.computers.get(id) ?? {
      directory: new DataDirectory(),
      clock: new SkewedClock(clock.monotonicMs, clock.wallMs),
    };
    this.computers.set(id, computer);
    return computer;
  }
}

/** The part of `Bun.Subprocess` that a cluster uses. */
class SimulatedChild implements NodeChild {
  exitCode: number | null = null;
  signalCode: NodeJS.Signals | null = null;
  readonly signals = new TestSignals();
  private readonly ending = Promise.withResolvers<number>();
  readonly exited = this.ending.promise;
  readonly outputEnded = this.exited;

  constructor(private readonly process: SimProcess) {}

  get pid(): number {
    return this.process.pid;
  }

  kill(signal: NodeJS.Signals): void {
    const { process, signals } = this;
    if (!process.isAlive) return;
    if (signal === "SIGSTOP") process.isPaused = true;
    else if (signal === "SIGCONT") process.resume();
    else if ((signal === "SIGTERM" || signal === "SIGINT") && signals.subscribed)
      process.after(0, () => signals.send(signal));
    else {
      this.signalCode = signal;
      this.end(128 + constants.signals[signal]);
    }
  }

  exit(code: number): void {
    this.exitCode = code;
    this.end(code);
  }

  private end(code: number): void {
    this.process.end();
    this.ending.resolve(code);
  }
}

/** Blocks the links between peers, as the proxies of a real cluster do. */
class BlockingNetwork extends LoopbackNetwork {
  private readonly lifts = new Map<string, () => void>();

  /** @param begin blocks one direction, and returns a function that lifts the block */
  constructor(private readonly begin: (from: string, to: string) => () => void) {
    super();
  }

  override block(from: string, to: string): void {
    if (!this.lifts.has(`${from} ${to}`)) this.lifts.set(`${from} ${to}`, this.begin(from, to));
  }

  override unblock(from: string, to: string): void {
    this.lifts.get(`${from} ${to}`)?.();
    this.lifts.delete(`${from} ${to}`);
  }

  override heal(): void {
    for (const lift of this.lifts.values()) lift();
    this.lifts.clear();
  }
}
