import { copyFileSync, cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../src/core/kernel/prng.ts";
import { version } from "../../src/node/server/plumbing/base/version.ts";
import { NamespaceNetwork } from "../support/cluster/namespace-network.ts";
import { NodeChoice } from "../support/cluster/node-choice.ts";
import { type Program, ProcessCluster } from "../support/cluster/process-cluster.ts";
import type { Violation } from "./checks/violation.ts";
import { type ClientContext, TortureClient } from "./client.ts";
import { Clocks, MAX_DRIFT } from "./clocks.ts";
import { Counters } from "./counters.ts";
import { Disks } from "./disks.ts";
import { clockFaults, type FaultKind, lanes, memberFaults, planFaults } from "./faults.ts";
import { figuresOf } from "./figures.ts";
import {
  type EndRecord,
  type ExitRecord,
  History,
  HISTORY_FORMAT,
  type HistoryRecord,
  type RecoveryRecord,
  type RunRecord,
} from "./history.ts";
import { type Hosts, thisProcess } from "./hosts.ts";
import { Members } from "./members.ts";
import { heal, Nemesis } from "./nemesis.ts";
import { Observer } from "./observer.ts";
import { Recovery } from "./recovery.ts";
import { keptFolder, runFolder } from "./run-folders.ts";
import type { Simulation } from "./simulation.ts";
import type { NemesisTools } from "./strikes/strike.ts";
import { recordStalls } from "./stalls.ts";
import { Supervisor } from "./supervisor.ts";
import { verdictOn } from "./verdict.ts";
import { JobApplications } from "./workload/jobs.ts";
import { drawScenario, type Load } from "./workload/kinds.ts";
import { LibraryApplications } from "./workload/libraries.ts";
import { setQueues } from "./workload/messages/ends.ts";
import { residue } from "./workload/names.ts";
import { NearReaders } from "./workload/near-readers.ts";
import { Pipelines } from "./workload/pipelines/pipelines.ts";
import { Sentinels } from "./workload/sentinels.ts";
import { startServices } from "./workload/services.ts";
import { createSqsQueues, drainSqs } from "./workload/sqs/scenarios.ts";
import { TaggedApplications } from "./workload/tags.ts";
import { refusalOfTopics } from "./workload/topics/topics.ts";

export interface TortureOptions {
  readonly minutes: number;
  /** Extends the run until it returns true, so that a slow machine also collects enough operations. */
  readonly isEnough?: (records: readonly HistoryRecord[]) => boolean;
  /** Makes faults rarer in that extension. At their usual rate, almost no operation may succeed for minutes. */
  readonly isCalmWhenExtended?: boolean;
  readonly nodes: number;
  readonly clients: number;
  readonly seed: number;
  readonly load: readonly Load[];
  readonly faults: readonly FaultKind[];
  readonly network: "proxy" | "namespaces";
  readonly program: Program;
  /** Replaces the real processes and their network. */
  readonly simulation?: Simulation;
  /** Modules that each node preloads. */
  readonly preloads?: readonly string[];
  /** The folder for the history. By default it is kept only after a violation, in a new folder. */
  readonly keep: string | undefined;
  /** Receives one line per event. */
  readonly log: (line: string) => void;
  /** Ends the run at once, without a verdict. */
  readonly signal?: AbortSignal;
}

export interface TortureReport {
  readonly records: readonly HistoryRecord[];
  readonly violations: readonly Violation[];
  /** The folder that holds the history, or undefined if it was not kept. */
  readonly keptAt: string | undefined;
}

/** Membership faults grow the cluster up to this size. */
const MAX_MEMBERS = 5;
/** The longest pause between a client's rounds. Nodes keep a limited number of idempotency keys for ten minutes. */
const THINK_MS = 60;
const CLIENTS_END_MS = 90_000;
/** Extra time for faults in progress and for kinds that have not run yet. After it, they are abandoned. */
const OVERTIME_MS = 420_000;
/** The time for the set-up, and for abandoned faults to end. */
const STEP_MS = 150_000;
/** A cluster that does not recover would otherwise use up the deadline of each later request, for more than an hour. */
const RECOVERY_MS = 900_000;

/** @returns why the options do not fit together, if so */
export function conflictIn({ load, faults }: Pick<TortureOptions, "load" | "faults">): string | undefined {
  if (!faults.includes("restore") || load.join() === "pipelines") return undefined;
  return "--faults restore needs --load pipelines alone: the other checks would take discarded changes for lost ones";
}

/**
 * Runs clients and faults against a cluster of real or simulated processes, requires recovery, and checks the history. Once
 * the cluster has started, whatever goes wrong becomes a violation.
 *
 * @throws if the cluster cannot start or the signal aborts the run
 */
export async function torture(options: TortureOptions): Promise<TortureReport> {
  const conflict = conflictIn(options);
  if (conflict !== undefined) throw new Error(conflict);
  const folder = runFolder();
  if (options.keep !== undefined) mkdirSync(options.keep, { recursive: true });
  const path = join(options.keep ?? folder, "history.jsonl");
  // The writer does not truncate, so the end of a longer history would stay behind this one.
  rmSync(path, { force: true });
  const history = new History(path);
  try {
    const run = new Run(options, history, join(folder, "nodes"));
    await using cluster = await run.start();
    // The disks are unmounted before their parent folder is removed.
    using _disks = await run.mountDisks(cluster);
    using _stalls = options.simulation === undefined ? recordStalls(history) : undefined;
    using supervisor = new Supervisor(history);
    const watching = supervisor.watch(run.go(cluster, supervisor));
    try {
      await Promise.race([watching, aborted(options.signal)]);
    } finally {
      await run.abandon();
    }
    const { records } = history;
    const violations = verdictOn(records);
    const keptAt = options.keep ?? (violations.length > 0 ? keptFolder(`seed-${options.seed}`) : undefined);
    if (keptAt !== undefined) writeFileSync(join(keptAt, "summary.json"), summaryJson(records, violations));
    if (keptAt !== undefined && violations.length > 0) {
      await keep(cluster, history, keptAt).catch((error: unknown) => options.log(`not all was kept: ${String(error)}`));
    }
    return { records, violations, keptAt };
  } finally {
    await history.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

class Run {
  private namespaces: NamespaceNetwork | undefined;
  private disks: Disks | undefined;
  private readonly clocks: Clocks | undefined;
  private readonly hosts: Hosts;
  private readonly prng: Prng;
  /** Ends the run even if a fault waits for a condition that never holds. */
  private readonly overtime = new AbortController();
  /** Each stops something that runs in the background. */
  private readonly stops: (() => unknown)[] = [];

  constructor(
    private readonly options: TortureOptions,
    private readonly history: History,
    private readonly directory: string,
  ) {
    this.prng = new Prng(options.seed);
    this.hosts = options.simulation?.clients ?? thisProcess;
    const skewsClocks = clockFaults.some((kind) => options.faults.includes(kind));
    if (skewsClocks) this.clocks = new Clocks(directory, options.simulation?.launcher);
  }

  start(): Promise<ProcessCluster> {
    const { options, history, directory } = this;
    const grows = memberFaults.some((kind) => options.faults.includes(kind));
    const size = grows ? Math.max(options.nodes, MAX_MEMBERS) : options.nodes;
    history.add<RunRecord>({
      type: "run",
      format: HISTORY_FORMAT,
      seed: options.seed,
      clients: options.clients,
      load: options.load,
      nodes: Array.from({ length: options.nodes }, (_, i) => `node${i + 1}`),
      faults: options.faults,
      network: options.simulation === undefined ? options.network : "virtual",
      program: options.simulation === undefined ? options.program.join(" ") : "simulated",
      version,
      started_at: new Date().toISOString(),
      ...(this.clocks !== undefined && { max_drift: MAX_DRIFT }),
    });
    const onOwnExit = (node: string, code: number | null, said: string) => {
      this.log(`${node} exited by itself with code ${code}: ${said}`);
      history.add<ExitRecord>({ type: "exit", node, code, said, at_us: history.nowUs() });
    };
    const { program } = options;
    return ProcessCluster.start({
      ...(this.fillsDisks && { startOnly: [] }),
      size,
      initialMembers: options.nodes,
      program,
      launcher: options.simulation?.launcher,
      directory,
      onOwnExit,
      proxied: options.network === "proxy",
      environment: (id) => this.environment(id),
      ...(options.network === "namespaces" && {
        network: (nodes) => (this.namespaces = new NamespaceNetwork(nodes)),
      }),
    });
  }

  private environment(id: string): Record<string, string> {
    const preloads = [...(this.clocks === undefined ? [] : [Clocks.preload]), ...(this.options.preloads ?? [])];
    if (preloads.length === 0) return {};
    const flags = preloads.map((path) => `--preload ${path}`).join(" ");
    return { BUN_OPTIONS: flags, ...this.clocks?.environment(id) };
  }

  /** If the run fills disks, mounts them and then starts the nodes. */
  async mountDisks(cluster: ProcessCluster): Promise<Disks | undefined> {
    if (!this.fillsDisks) return undefined;
    const disks = (this.disks = new Disks(cluster));
    try {
      for (const id of cluster.ids.slice(0, this.options.nodes)) cluster.startNode(id);
      await cluster.leader();
      return disks;
    } catch (error) {
      disks[Symbol.dispose]();
      throw error;
    }
  }

  private get fillsDisks(): boolean {
    return this.options.faults.includes("disk-full");
  }

  /** Ends the history, and tells the clients and faults to stop. It does not wait for them, because they may be stuck. */
  async abandon(): Promise<void> {
    await this.history.close();
    this.overtime.abort();
    for (const stop of this.stops) void stop();
  }

  async go(cluster: ProcessCluster, supervisor: Supervisor): Promise<void> {
    const healedUs = await this.exercise(cluster, supervisor);
    // The applications have closed by now, so nothing is recorded after this.
    this.history.add<EndRecord>({ type: "end", healed_us: healedUs, at_us: this.history.nowUs() });
  }

  /** @returns when the last fault ended */
  private async exercise(cluster: ProcessCluster, supervisor: Supervisor): Promise<number> {
    const { history, options, hosts } = this;
    supervisor.begin("the set-up", STEP_MS);
    const initialMembers = cluster.ids.slice(0, options.nodes);
    // The checks expect the current behaviour.
    await cluster.featureLevelRaised();
    const members = new Members(cluster, initialMembers, (line) => this.log(line), this.overtime.signal);
    const context: ClientContext = { history, nodes: new NodeChoice(members.known), stopping: false };
    const client = (name: string) => new TortureClient(name, new Prng(this.prng.uint32()), context);
    const observer = new Observer(cluster, history);
    const counters = new Counters(cluster, history);
    const sentinels = await Sentinels.take(client("sentinel"));
    this.stops.push(
      () => (context.stopping = true),
      () => sentinels.abandon(),
      () => Promise.all([observer.stop(), counters.end()]),
    );
    const usesQueues = options.load.includes("queues");
    if (usesQueues) await setQueues(client("settings"));
    if (options.load.includes("sqs")) await createSqsQueues(client("sqs"));
    const clients = Array.from({ length: options.clients }, (_, i) => client(`c${i + 1}`));
    const working = Promise.all(
      clients.map((each) => hosts.run(each.name, () => work(each, options.load), { isKillable: false })),
    );
    const urls = cluster.ids.map((id) => cluster.url(id));
    await using jobs = options.load.includes("jobs") ? this.startJobs(urls) : undefined;
    await using pipelines = options.load.includes("pipelines")
      ? await Pipelines.open({
          history,
          urls,
          nodes: members.known,
          clients: options.clients,
          prng: new Prng(options.seed),
        })
      : undefined;
    const place = { hosts, isReachable: options.network === "proxy", isSimulated: options.simulation !== undefined };
    const load = await this.servedLoads(urls);
    await using services = await startServices({ ...place, load, seed: options.seed, urls, history });
    supervisor.begin("the phase of faults", options.minutes * 60_000 + OVERTIME_MS + STEP_MS);
    await this.withApplications(urls, () => this.strike({ cluster, members, observer, pipelines }));
    const healedUs = history.nowUs();

    supervisor.begin("the recovery", RECOVERY_MS);
    const recovery = new Recovery(cluster, members, history);
    await recovery.everyNodeServes(client("recovery"));
    await recovery.everyGroupIsWhole();
    context.stopping = true;
    await this.ended(working);
    await Promise.all(clients.map(leaveHold));
    if (usesQueues) await recovery.queuesAreDrained(client("drain"));
    if (options.load.includes("sqs"))
      await drainSqs(client("sqs-drain"), history.records, AbortSignal.timeout(CLIENTS_END_MS));
    if (jobs !== undefined) await recovery.jobsAreDone(jobs);
    await services.finish(recovery);
    if (pipelines !== undefined) await recovery.pipelinesAreDrained(pipelines);
    if (options.load.includes("cache")) await recovery.cachesAgree(client("cache"));
    await recovery.nothingIsLeft();
    await recovery.compareReplicas();
    await sentinels.end(options.faults.includes("restore"));
    await recovery.everyNodeShows(client("last"));
    await observer.stop();
    await counters.end();
    supervisor.begin("closing the applications", STEP_MS);
    return healedUs;
  }

  private async servedLoads(urls: readonly string[]): Promise<readonly Load[]> {
    const { load } = this.options;
    const needsTopics = (each: Load) => each === "topics" || each === "stores";
    const refusal = load.some(needsTopics) ? await refusalOfTopics(urls[0] ?? "") : undefined;
    if (refusal === undefined) return load;
    this.log(`this cluster answers topics with ${refusal}, so the loads topics and stores are left out`);
    return load.filter((each) => !needsTopics(each));
  }

  private startJobs(urls: readonly string[]): JobApplications {
    return new JobApplications(urls, this.history, this.hosts, new Prng(this.options.seed));
  }

  /** Runs the applications that end with the faults. */
  private async withApplications(urls: readonly string[], strike: () => Promise<void>): Promise<void> {
    const { history, hosts } = this;
    const { load, seed } = this.options;
    await using _readers = load.includes("cache") ? new NearReaders(urls, history, hosts, new Prng(seed)) : undefined;
    await using libraries =
      load.includes("python") || (load.includes("locks") && this.options.simulation !== undefined)
        ? new LibraryApplications(urls, history, hosts, new Prng(seed), load.includes("python"))
        : undefined;
    const pythons = libraries?.pythons ?? [];
    this.stops.push(() => pythons.map((python) => python.kill()));
    const guests = pythons.map(({ namespace }) => namespace);
    await using _shops = load.includes("tags")
      ? new TaggedApplications(urls, history, hosts, new Prng(seed), guests)
      : undefined;
    await strike();
  }

  /** Runs the fault lanes concurrently until the time is up, then heals the cluster. */
  private async strike(given: Pick<NemesisTools, "cluster" | "members" | "observer" | "pipelines">): Promise<void> {
    const { namespaces, disks, clocks, history, options } = this;
    const tools = {
      ...given,
      history,
      namespaces,
      disks,
      clocks,
      clients: options.simulation?.clients,
      onFault: (what: string) => this.log(what),
    };
    const plannedEnd = Bun.sleep(options.minutes * 60_000);
    const timeIsUp = plannedEnd.then(() => this.hasEnough());
    const striking = lanes.map((lane) => {
      const kinds = lane.filter((kind) => options.faults.includes(kind));
      const nemesis = new Nemesis(tools, kinds.length);
      if (options.isCalmWhenExtended === true) void plannedEnd.then(() => nemesis.calmDown());
      void timeIsUp.then(() => nemesis.stop());
      this.overtime.signal.addEventListener("abort", () => nemesis.giveUp());
      return nemesis.run(planFaults(kinds, new Prng(this.prng.uint32())));
    });
    const late = setTimeout(() => this.overtime.abort(), options.minutes * 60_000 + OVERTIME_MS);
    await Promise.all([...striking, timeIsUp]);
    clearTimeout(late);
    heal(given.cluster, given.members);
    this.log("healed: the cluster must now recover");
  }

  private async hasEnough(): Promise<void> {
    const { isEnough = () => true } = this.options;
    while (!isEnough(this.history.records) && !this.overtime.signal.aborted) await Bun.sleep(250);
  }

  private async ended(working: Promise<unknown>): Promise<void> {
    const from_us = this.history.nowUs();
    const late = Bun.sleep(CLIENTS_END_MS).then(() => "late");
    if ((await Promise.race([working, late])) !== "late") return;
    const what = "every client gets a definite answer";
    this.history.add<RecoveryRecord>({ type: "recovery", what, done: false, from_us, to_us: this.history.nowUs() });
  }

  private log(what: string): void {
    this.options.log(`${(this.history.nowUs() / 1e6).toFixed(1).padStart(7)} s  ${what}`);
  }
}

async function work(client: TortureClient, load: readonly Load[]): Promise<void> {
  while (!client.stopping) {
    const scenario = drawScenario(load, client.prng);
    if (scenario === undefined) return;
    await scenario.round(client);
    await client.think(THINK_MS);
  }
}

/** Leaves a lock and permits held, so that the replica comparison has state to compare. */
async function leaveHold(client: TortureClient): Promise<void> {
  const owner = client.fresh();
  const lock_type = client.prng.chance(0.5) ? "shared" : "exclusive";
  await client.settle("locks.acquire", { lock_name: `residue-${client.name}`, owner, lock_type, ttl: 3_600 });
  await client.settle("semaphores.acquire", { ...residue, owner, permits: 1 + client.prng.int(5), ttl: 3_600 });
}

function summaryJson(records: readonly HistoryRecord[], violations: readonly Violation[]): string {
  return `${JSON.stringify(figuresOf(records, violations), undefined, 2)}\n`;
}

/** Never resolves. Rejects when the signal aborts. */
function aborted(signal: AbortSignal | undefined): Promise<never> {
  return new Promise((_, reject) => {
    const interrupt = () => reject(new Error("interrupted"));
    if (signal?.aborted === true) interrupt();
    signal?.addEventListener("abort", interrupt, { once: true });
  });
}

/** Saves the history and each node's output and data directory for debugging. */
async function keep(cluster: ProcessCluster, history: History, folder: string): Promise<void> {
  const kept = join(folder, "history.jsonl");
  if (history.path !== kept) copyFileSync(history.path, kept);
  for (const { id, output, dataDirectory } of cluster.nodes) {
    await cluster.kill(id);
    mkdirSync(join(folder, id), { recursive: true });
    writeFileSync(join(folder, id, "output.txt"), output);
    // A removed node has no data directory.
    if (existsSync(dataDirectory)) cpSync(dataDirectory, join(folder, id, "data"), { recursive: true });
  }
}
