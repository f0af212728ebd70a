/** `npm run torture -- --soak`: a steady load without faults, under which no process may grow. */
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { cleanEnvironment, ProcessCluster, type Program } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { PYTHON_VARIABLES, pythonTools } from "../../support/python/environments.ts";
import { buildPackage } from "../../support/runtimes/runtimes.ts";
import { samplesOf, valuesOf } from "../../support/telemetry/metrics-text.ts";
import { runFolder, sweepLeftovers } from "../run-folders.ts";
import { Gauges } from "./gauges.ts";
import { changeOf, nameOf, type Reading, type Trend, trendsOf } from "./growth.ts";
import { REPORTS_VARIABLE } from "./report.ts";
import type { Target } from "./scenarios.ts";

/** A third of this time is enough for a node to fill its log, its caches and its history. */
export const FULL_MINUTES = 120;
/** Each sample collects all garbage, so more of them would change how the processes behave. */
const MAX_SAMPLES = 120;
const SAMPLES_PER_MINUTE = 6;
const SHOWN_ERRORS = 10;
/** The cache must fill during the warm-up. */
const FLAGS = ["--cache-mib", "2", "--push-to", "http://127.0.0.1:*"];

export interface SoakOptions {
  readonly minutes: number;
  /** A run of less than {@link FULL_MINUTES} needs the sources, because it lowers the nodes' bounds. */
  readonly program: Program;
  /** Modules that each node preloads. */
  readonly preloads: readonly string[];
  /** A planted bug for the client on Bun, which runs from the sources. */
  readonly clientPlant?: string | undefined;
  /** A folder for `samples.jsonl` and the output of the processes. */
  readonly keep: string;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
}

export interface SoakReport {
  readonly trends: readonly Trend[];
  readonly violations: readonly string[];
}

interface Client extends Pick<Target, "name" | "transport"> {
  readonly command: string[];
  readonly plant?: string | undefined;
}

/** @throws if a process ends or stops reporting, and after an interrupt */
export async function soak(options: SoakOptions): Promise<SoakReport> {
  const { minutes, program, keep } = options;
  const ended = new AbortController();
  const signal = AbortSignal.any([options.signal, ended.signal]);
  const onOwnExit = (name: string, code: number | null) => ended.abort(new Error(`${name} has ended with ${code}.`));
  sweepLeftovers();
  const directory = runFolder();
  const own = ["node-preload.ts", ...(minutes < FULL_MINUTES ? ["small-bounds.ts"] : [])];
  const preloads = [...own.map((file) => join(import.meta.dir, file)), ...options.preloads];
  const BUN_OPTIONS = preloads.map((path) => `--preload ${path}`).join(" ");
  const environment = () => ({ BUN_OPTIONS, [REPORTS_VARIABLE]: directory });
  mkdirSync(keep, { recursive: true });

  await using stack = new AsyncDisposableStack();
  const settings = { size: 3, secure: true, ledger: true, flags: FLAGS };
  const cluster = stack.use(await ProcessCluster.start({ ...settings, program, directory, environment, onOwnExit }));
  stack.defer(() => cluster.nodes.forEach(({ id, output }) => writeFileSync(join(keep, `${id}.log`), output)));
  const clients = await prepareClients(directory, options);
  await cluster.featureLevelRaised();
  const gauges = cluster.nodes.map((node) => new Gauges(node.id, node.process!.pid, directory, node.dataDirectory));
  try {
    for (const client of clients) {
      const output = join(keep, `${client.name}.log`);
      const child = stack.use(startClient(cluster, client, output));
      void child.exited.then((code) => onOwnExit(client.name, code));
      let isReady = false;
      void child.stdout.pipeTo(new WritableStream({ write: () => void (isReady = true) }));
      await eventually(() => isReady, { what: `the start of ${client.name}`, deadlineMs: 120_000, signal });
      gauges.push(new Gauges(client.name, child.pid, directory));
    }
    return await watch(cluster, gauges, { ...options, signal });
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  }
}

/** Node runs the built package, as its users do. */
async function prepareClients(directory: string, { clientPlant, log }: SoakOptions): Promise<Client[]> {
  const source = join(import.meta.dir, "application.ts");
  await buildPackage(directory);
  const external = ["mufakat", "bullmq", "hono", "keyv"];
  const { outputs } = await Bun.build({ entrypoints: [source], outdir: directory, target: "node", external });
  const clients: Client[] = [
    { name: "Node", transport: "connection", command: ["node", "--expose-gc", outputs[0]!.path] },
    { name: "Bun", transport: "http", command: [process.execPath, source], plant: clientPlant },
  ];
  const missing = pythonTools.missing();
  const command = [pythonTools.program("python"), join(import.meta.dir, "application.py")];
  if (missing === false) clients.push({ name: "Python", transport: "http", command });
  else log(`SKIPPED the Python client: ${missing}`);
  return clients;
}

/** A client ends with its input, so it does not outlive a killed run. */
function startClient(cluster: ProcessCluster, { command, ...client }: Client, output: string) {
  const target: Target = { ...client, urls: cluster.ids.map((id) => cluster.url(id)), token: cluster.adminToken! };
  const trust = client.name === "Python" ? "MUFAKAT_CA" : "NODE_EXTRA_CA_CERTS";
  const env = {
    ...cleanEnvironment(),
    ...PYTHON_VARIABLES,
    [trust]: cluster.caFile,
    [REPORTS_VARIABLE]: cluster.directory,
    SOAK_TARGET: JSON.stringify(target),
  };
  writeFileSync(output, "");
  return Bun.spawn(command, { env, stdin: "pipe", stdout: "pipe", stderr: Bun.file(output) });
}

async function watch(cluster: ProcessCluster, gauges: readonly Gauges[], options: SoakOptions): Promise<SoakReport> {
  const { minutes, signal, log } = options;
  const count = Math.min(MAX_SAMPLES, Math.ceil(minutes) * SAMPLES_PER_MINUTE);
  const file = join(options.keep, "samples.jsonl");
  const samples: Reading[][] = [];
  const errors: string[] = [];
  const startMs = performance.now();
  writeFileSync(file, "");
  while (samples.length < count) {
    const minute = (minutes * (samples.length + 1)) / count;
    await sleep(Math.max(0, startMs + minute * 60_000 - performance.now()), undefined, { signal });
    const readings: Reading[] = [];
    const failed: string[] = [];
    for (const each of gauges) {
      const read = await each.read(signal);
      readings.push(...read.readings);
      failed.push(...read.errors);
    }
    for (const id of cluster.ids) readings.push(...(await scrape(cluster, id)));
    samples.push(readings);
    errors.push(...failed);
    appendFileSync(file, `${JSON.stringify({ minute, readings, errors: failed })}\n`);
    if (samples.length % SAMPLES_PER_MINUTE !== 0) continue;
    const live = readings.filter(({ gauge }) => gauge === "live memory");
    const sizes = live.map(({ process, value }) => `${process} ${value.toFixed(1)}`).join(", ");
    log(`minute ${Math.round(minute)}: ${errors.length} failed rounds; live MiB: ${sizes}`);
  }
  const trends = trendsOf(samples);
  const violations = trends.filter(({ isLevel }) => !isLevel).map((trend) => `${nameOf(trend)}: ${changeOf(trend)}`);
  if (errors.length > 0)
    violations.push([`${errors.length} rounds failed:`, ...errors.slice(0, SHOWN_ERRORS)].join("\n  "));
  return { trends, violations };
}

/** The names are the node's queues, job queues, locks and sessions. Packed records would hardly show in its memory. */
async function scrape(cluster: ProcessCluster, id: string): Promise<Reading[]> {
  const options = { headers: bearerHeaders(cluster.adminToken), tls: { ca: cluster.ca } };
  const reply = await fetch(`${cluster.url(id)}/metrics`, { ...options, signal: AbortSignal.timeout(30_000) });
  if (!reply.ok) throw new Error(`${id} has refused a scrape: ${await reply.text()}`);
  const samples = samplesOf(await reply.text());
  const counts = ["queues", "job_queues_omitted", "locks_held", "sessions"].flatMap((name) =>
    valuesOf(samples, `mufakat_${name}`),
  );
  const names = counts.reduce((sum, count) => sum + count, valuesOf(samples, "mufakat_job_queue_paused").length);
  return [
    { process: id, gauge: "names", value: names },
    { process: id, gauge: "ledger entries", value: valuesOf(samples, "mufakat_ledger_entries_total")[0]! },
  ];
}
