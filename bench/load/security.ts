import { type Cluster, connect } from "../../src/client/index.ts";
import { bearerHeaders } from "../../src/server/access/secret.ts";
import { eventually } from "../../test/support/eventually.ts";
import { call } from "../../test/support/cluster/node-client.ts";
import { ProcessCluster, type Program } from "../../test/support/cluster/process-cluster.ts";
import { checkNoRefusal, driveClientLocks } from "./client.ts";
import { range, table } from "./compare/markdown.ts";
import type { Run } from "./drive.ts";
import { drive, lockPair } from "./locks.ts";
import { processUsage } from "./machine.ts";
import type { NoiseOptions, NoiseReport } from "./noise.ts";
import { type Rivals, type Rounds, takeTurns } from "./rounds.ts";
import { type Summary, summarize } from "./samples.ts";

type Results = Record<string, Summary>;
type Load = Rivals[string];

const OUTSTANDING = 64;
const NOISE = { connections: 10_000, perSecond: 1_000 } as const;
const TRANSPORTS = ["connection", "HTTP"] as const;
const SAMPLE_MS = 200;

/** Measures what TLS and tokens cost (`tls`), and what idle connections and malformed requests cost others (`noise`). */
export async function benchSecurity(program: Program, parts: string, effort: Rounds): Promise<Results> {
  if (!/^(tls|noise)(,(tls|noise))?$/.test(parts)) throw new Error("--parts must be tls, noise or tls,noise");
  await using secure = await ProcessCluster.start({ size: 3, program, secure: true });
  await secure.featureLevelRaised();
  for (const id of secure.ids) {
    const isReady = async (): Promise<boolean> =>
      (await call("GET", `${secure.url(id)}/readyz`, { ca: secure.ca })).status === 200;
    await eventually(isReady, { what: `the admin token on ${id}` });
  }
  await using client = clientOf(secure);
  const results = {
    ...(parts.includes("tls") && (await benchTls(secure, client, effort))),
    ...(parts.includes("noise") && (await benchNoise(secure, client, effort))),
  };
  await checkNoRefusal(secure);
  return results;
}

function clientOf(nodes: ProcessCluster): Cluster {
  return connect(nodes.url("node1"), { transport: "connection", ...nodes.credentials });
}

function loadOf(nodes: ProcessCluster, client: Cluster, transport: (typeof TRANSPORTS)[number]): Load {
  if (transport === "connection") return (seconds) => driveClientLocks(client, OUTSTANDING, seconds);
  const ports = nodes.nodes.map(({ clientPort }) => clientPort);
  return (seconds) => drive(ports, OUTSTANDING, seconds, lockPair, nodes.credentials);
}

async function benchTls(secure: ProcessCluster, client: Cluster, effort: Rounds): Promise<Results> {
  await using plain = await ProcessCluster.start({ size: 3, program: secure.program });
  await plain.featureLevelRaised();
  await using plainClient = clientOf(plain);
  const results: Results = {};
  for (const transport of TRANSPORTS) {
    const rivals = {
      "TLS and tokens": loadOf(secure, client, transport),
      plain: loadOf(plain, plainClient, transport),
    };
    Object.assign(results, await takeTurns(`lock + unlock, ${transport}`, rivals, effort));
  }
  await checkNoRefusal(plain);
  return results;
}

/** All noise goes to the node that leads the locks. */
async function benchNoise(nodes: ProcessCluster, client: Cluster, effort: Rounds): Promise<Results> {
  const { id, clientPort: port, process: node } = nodes.node(await nodes.leader());
  const admin = { ca: nodes.ca, headers: bearerHeaders(nodes.adminToken) };
  const { body } = await call<{ token: string }>("POST", `${nodes.url(id)}/tokens?role=writer`, admin);
  const isQuiet = async (): Promise<boolean> =>
    (await call<{ connections: number }>("GET", `${nodes.url(id)}/metrics?format=json`, admin)).body.connections <= 1;
  const [quietMib, noisyMib, rates]: [number[], number[], number[]] = [[], [], []];
  // A process keeps freed memory, so only the time before the first noise is a fair baseline.
  for (const transport of TRANSPORTS) {
    const load = loadOf(nodes, client, transport);
    await load(effort.warmSeconds);
    await sampleMemory(node?.pid ?? 0, quietMib, load(effort.seconds));
  }
  await using noise = new Noise({ port, ca: nodes.ca, token: body.token, ...NOISE });
  const results: Results = {};
  for (const transport of TRANSPORTS) {
    const quiet = loadOf(nodes, client, transport);
    const noisy: Load = async (seconds) => {
      await noise.start();
      const run = await sampleMemory(node?.pid ?? 0, noisyMib, quiet(seconds));
      rates.push(await noise.pause());
      await eventually(isQuiet, { what: "the end of the idle connections" });
      return run;
    };
    Object.assign(results, await takeTurns(`lock + unlock, ${transport}`, { "with noise": noisy, quiet }, effort));
  }
  const figures: Results = {
    "malformed requests refused per second": summarize(rates),
    "resident MiB before any noise": summarize(quietMib),
    "resident MiB with noise": summarize(noisyMib),
  };
  const rows = Object.entries(figures).map(([name, figure]) => [name, range(figure, 0)]);
  rows.push(["ratio of the peaks", (Math.max(...noisyMib) / Math.max(...quietMib)).toFixed(2)]);
  console.log(`\n${table([`the node with ${NOISE.connections} idle connections`, "median (range)"], rows)}`);
  return { ...results, ...figures };
}

async function sampleMemory(pid: number, samplesMib: number[], run: Promise<Run>): Promise<Run> {
  const sample = async (): Promise<number> => samplesMib.push(((await processUsage(pid))?.rssBytes ?? NaN) / 2 ** 20);
  const timer = setInterval(() => void sample(), SAMPLE_MS);
  return await run.finally(() => clearInterval(timer));
}

/** Controls the process of noise.ts. */
class Noise implements AsyncDisposable {
  private readonly child = Bun.spawn([process.execPath, `${import.meta.dir}/noise.ts`], {
    stdin: "pipe",
    stdout: "pipe",
  });
  private readonly replies = this.child.stdout.getReader();

  constructor(private readonly options: NoiseOptions) {
    void this.child.stdin.write(`${JSON.stringify(options)}\n`);
  }

  async start(): Promise<void> {
    await this.ask("start");
  }

  /** @returns the malformed requests per second that the node has refused */
  async pause(): Promise<number> {
    const { connections, perSecond } = JSON.parse(await this.ask("pause")) as NoiseReport;
    if (connections < this.options.connections) throw new Error(`only ${connections} idle connections stayed open`);
    return perSecond;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill();
    await this.child.exited;
  }

  private async ask(command: string): Promise<string> {
    await this.child.stdin.write(`${command}\n`);
    await this.child.stdin.flush();
    const { value } = await this.replies.read();
    if (value === undefined) throw new Error("the noise process has ended");
    return new TextDecoder().decode(value);
  }
}
