import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeFirstToken } from "../../../src/node/server/plumbing/access/first-token.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import {
  type SecurityConfiguration,
  SQS_KEY_FILE,
  tlsFileName,
  secretsFile,
} from "../../../src/node/server/plumbing/base/configuration.ts";
import type { Credentials } from "../../../src/node/server/plumbing/outgoing/credentials.ts";
import { GENESIS_FILE, writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { writeSqsKey } from "../../../src/node/server/features/sqs/key.ts";
import { writeCertificates } from "../../../src/node/server/plumbing/tls/key-directory.ts";
import { type ClusterNetwork, LoopbackNetwork, type NetworkFactory, ProxyNetwork } from "./cluster-network.ts";
import { eventually } from "../eventually.ts";
import { IS_PATIENT } from "../patience.ts";
import { type Launcher, type NodeChild, realLauncher } from "./launcher.ts";
import { NodeClient, success } from "./node-client.ts";
import { platform } from "../../../src/node/io/platform.ts";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import type { clusterStatus } from "../../../src/api/cluster.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";

/** How a node is started: the sources under Bun, or the built executable. */
export type Program = readonly string[];

export const sourceProgram: Program = [process.execPath, join(import.meta.dir, "../../../src/main.ts")];
export const executableProgram: Program = [
  join(import.meta.dir, "../../../dist", process.platform === "win32" ? "mufakat.exe" : "mufakat"),
];

/** Prefers the executable if it is built. MUFAKAT_PROGRAM overrides this with `source` or an executable's path. */
export function defaultProgram(): Program {
  const chosen = process.env["MUFAKAT_PROGRAM"];
  if (chosen === "source") return sourceProgram;
  if (chosen !== undefined && chosen !== "") return [chosen];
  return existsSync(executableProgram[0] ?? "") ? executableProgram : sourceProgram;
}

export interface ClusterOptions {
  readonly size: number;
  readonly program?: Program;
  /** Defaults to real processes. */
  readonly launcher?: Launcher | undefined;
  /** Peers reach each other through proxies that {@link ProcessCluster.partition} can block. */
  readonly proxied?: boolean;
  /** Replaces the loopback network and overrides `proxied`. */
  readonly network?: NetworkFactory;
  /** The parent of the data directories, which is removed on disposal. Defaults to a new temporary directory. */
  readonly directory?: string;
  /** Called when a process exits although the test did not stop or kill it. */
  readonly onOwnExit?: (id: string, code: number | null, lastLine: string) => void;
  readonly flags?: readonly string[];
  /** Extra environment variables for a node. */
  readonly environment?: (id: string) => Readonly<Record<string, string>>;
  /** Makes the nodes refuse a Redis that can lose writes, as they do by default. Most tests use a disposable one. */
  readonly checksRedis?: boolean;
  /** Makes every node a ledger validator. */
  readonly ledger?: boolean;
  /** Requires TLS on all ports, and tokens. Clients need {@link ProcessCluster.credentials}. */
  readonly secure?: boolean;
  /** Makes the nodes check tokens, starting with {@link ProcessCluster.adminToken}. */
  readonly tokens?: "accept" | "require";
  /** Gives every node a certificate in {@link ProcessCluster.keys}, and this value of `--peer-tls`. */
  readonly peerTls?: SecurityConfiguration["peerTls"];
  /** The nodes to start, by default all initial members. `start` waits for a leader only if those all start. */
  readonly startOnly?: readonly string[];
  /** The first `initialMembers` nodes create the cluster, and the others join when started. Defaults to all. */
  readonly initialMembers?: number;
}

/** A stall causes no election in a patient run. These are variables, so that a test's own flags override them. */
export const TIMEOUTS = IS_PATIENT ? { MUFAKAT_HEARTBEAT_MS: "150", MUFAKAT_ELECTION_TIMEOUT_MS: "1500" } : {};

/** Flags for a long-lived cluster on a busy machine: its nodes tick a third as often, and a stall causes no election. */
export const SLOW_HEARTBEATS: readonly string[] = IS_PATIENT
  ? []
  : ["--heartbeat-ms", "150", "--election-timeout-ms", "900"];

/** `GET /` of one node. */
export interface RootStatus {
  readonly node_id: string;
  readonly role: string;
  readonly leader: string | null;
  readonly term: number;
}

type ClusterStatus = OperationOutput<typeof clusterStatus>;

interface NodeProcess {
  readonly id: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDirectory: string;
  process: NodeChild | undefined;
  /** Whether SIGSTOP has paused the process. */
  paused: boolean;
  /** Whether the test has sent it a terminating signal. */
  ending: boolean;
  /** The tail of the node's standard output and error, across restarts. */
  output: string;
}

/** test/run.ts may choose a folder in memory. Benchmarks and torture runs use the disk. */
export const DATA_ROOT = process.env["MUFAKAT_TEST_DATA"] ?? tmpdir();
const MAX_OUTPUT = 200_000;
/** Processes start slowly on a busy machine. */
const START_MS = 60_000;

/** A cluster of node processes on loopback, each with a data directory of its own. */
export class ProcessCluster implements AsyncDisposable {
  readonly directory: string;
  readonly nodes: NodeProcess[] = [];
  private network: ClusterNetwork = new LoopbackNetwork();
  private readonly launcher: Launcher;
  private isDisposed = false;

  /** The program for nodes that start from now on. */
  program: Program;
  /** The token that this class and its clients send. */
  adminToken: string | undefined;
  /** The text of `ca.pem`, in a secure cluster. */
  ca: string | undefined;

  private constructor(private readonly options: ClusterOptions) {
    this.directory = options.directory ?? mkdtempSync(join(DATA_ROOT, "mufakat-cluster-"));
    this.program = options.program ?? defaultProgram();
    this.launcher = options.launcher ?? realLauncher;
  }

  /** Starts the nodes and waits until they agree on a leader. */
  static async start(given: ClusterOptions): Promise<ProcessCluster> {
    const options: ClusterOptions = given.secure === true ? { ...given, peerTls: "require", tokens: "require" } : given;
    const cluster = new ProcessCluster(options);
    try {
      cluster.allocate();
      if (options.peerTls !== undefined) await cluster.certify();
      if (options.secure === true) cluster.ca = readFileSync(cluster.caFile, "utf8");
      const first = options.startOnly ?? cluster.ids.slice(0, options.initialMembers);
      for (const id of first) cluster.startNode(id);
      if (first.length >= (options.initialMembers ?? options.size)) await cluster.leader(cluster.runningIds, START_MS);
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  url(id: string): string {
    return `${this.options.secure === true ? "https" : "http"}://${this.network.host(id)}:${this.node(id).clientPort}`;
  }

  /** The directory of the nodes' keys and certificates. */
  get keys(): string {
    return join(this.directory, "keys");
  }

  get caFile(): string {
    return join(this.keys, "ca.pem");
  }

  /** The options for `connect`. */
  get credentials(): Credentials {
    return { token: this.adminToken, ca: this.ca };
  }

  /** The path of the genesis file, which lists the ledger's validators. */
  get genesis(): string {
    return join(this.keys, GENESIS_FILE);
  }

  client(id: string, token: string | undefined = this.adminToken): NodeClient {
    return new NodeClient(this.url(id), token, this.ca);
  }

  get ids(): string[] {
    return this.nodes.map((node) => node.id);
  }

  node(id: string): NodeProcess {
    const node = this.nodes.find((candidate) => candidate.id === id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  others(id: string): string[] {
    return this.ids.filter((other) => other !== id);
  }

  /** Whether the node is in the initial configuration. */
  isInitialMember(id: string): boolean {
    return this.ids.slice(0, this.options.initialMembers).includes(id);
  }

  /** Returns a node's command line, for tests that start it themselves. `changed` overrides flag values. */
  command(id: string, changed: Readonly<Record<string, string>> = {}): string[] {
    return [...this.network.programAt(id, this.program), ...this.inputs(id, changed)];
  }

  private inputs(id: string, changed: Readonly<Record<string, string>>): string[] {
    const node = this.node(id);
    const host = this.network.host(id);
    const isInitialMember = this.isInitialMember(id);
    const initialMembers = this.nodes.slice(0, this.options.initialMembers);
    // A joining node lists only its own address.
    const peers = (isInitialMember ? initialMembers : [node]).map(
      (peer) => `${peer.id}=${this.network.peerAddress(peer.id, peer.peerPort)}`,
    );
    const flags = {
      "--id": id,
      "--cluster": "test",
      "--data": node.dataDirectory,
      "--listen": `${host}:${node.clientPort}`,
      "--peer-listen": `${host}:${node.peerPort}`,
      "--peers": peers.join(","),
      ...(isInitialMember ? {} : { "--join": this.url("node1") }),
      ...(this.options.tokens && { "--tokens": this.options.tokens, "--access": join(this.directory, "access.json") }),
      ...(this.options.secure === true && {
        "--client-tls": "require",
        "--token-file": join(this.directory, "admin.token"),
      }),
      "--log-format": "json",
      ...(this.options.peerTls && { "--peer-tls": this.options.peerTls, "--tls": join(this.keys, tlsFileName(id)) }),
      ...changed,
    };
    if (this.options.ledger === true) {
      Object.assign(flags, { "--genesis": this.genesis, "--secrets": join(this.keys, secretsFile(id)) });
    }
    const others = [...(this.options.secure === true ? [] : this.network.flags), ...(this.options.flags ?? [])];
    return ["serve", ...Object.entries(flags).flat(), ...others];
  }

  /** @param changed overrides flag values */
  startNode(id: string, changed: Readonly<Record<string, string>> = {}): void {
    // A fault that is still in progress would otherwise leave a process behind.
    if (this.isDisposed) return;
    const node = this.node(id);
    const inputs = this.inputs(id, changed);
    const variables = this.options.environment?.(id) ?? {};
    const child = this.launcher.launch({
      id,
      program: this.network.programAt(id, this.program),
      inputs,
      write: (text) => void (node.output = (node.output + text).slice(-MAX_OUTPUT)),
      environment: {
        ...cleanEnvironment(),
        ...(this.launcher === realLauncher && TIMEOUTS),
        ...(this.options.checksRedis !== true && usesRedis(inputs, variables) && { MUFAKAT_REDIS_ALLOW_LOSS: "true" }),
        ...variables,
      },
    });
    node.process = child;
    node.paused = false;
    node.ending = false;
    void child.exited.then(async (code) => {
      if (node.process !== child || node.ending) return;
      await child.outputEnded;
      this.options.onOwnExit?.(id, code, node.output.trimEnd().split("\n").at(-1) ?? "");
    });
  }

  /** Sends SIGKILL and waits for the exit. */
  async kill(id: string): Promise<void> {
    this.signal(id, "SIGKILL");
    await this.node(id).process?.exited;
  }

  /** Sends SIGTERM and resolves with the exit code. */
  async stop(id: string): Promise<number | undefined> {
    this.signal(id, "SIGTERM");
    return this.node(id).process?.exited;
  }

  signal(id: string, signal: NodeJS.Signals): void {
    const node = this.node(id);
    if (["SIGKILL", "SIGTERM", "SIGINT"].includes(signal)) node.ending = true;
    node.process?.kill(signal);
    if (signal === "SIGSTOP" || signal === "SIGCONT") node.paused = signal === "SIGSTOP";
  }

  /** Waits until the node accepts requests. */
  async ready(id: string, deadlineMs = START_MS): Promise<void> {
    await eventually(async () => (await this.client(id).call("GET", "/readyz", { timeoutMs: 1_000 })).status === 200, {
      deadlineMs,
      what: () => `${id} is ready\n${this.outputs()}`,
    });
  }

  async root(id: string, timeoutMs = 1_000): Promise<RootStatus | undefined> {
    try {
      const response = await fetch(`${this.url(id)}/`, {
        headers: bearerHeaders(this.adminToken),
        tls: { ca: this.ca },
        signal: AbortSignal.timeout(timeoutMs),
      });
      // A node that is still reading its disk replies with an error.
      return response.ok ? ((await response.json()) as RootStatus) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Waits until the nodes agree on a leader, and that node reports itself as leader. */
  async leader(ids: readonly string[] = this.runningIds, deadlineMs = 30_000): Promise<string> {
    return eventually(
      async () => {
        const roots = await Promise.all(ids.map((id) => this.root(id)));
        const leaders = new Set(roots.map((root) => root?.leader ?? undefined));
        const [leader] = leaders;
        if (leaders.size !== 1 || leader === undefined) return undefined;
        return roots.some((root) => root?.node_id === leader && root.role === "leader") ? leader : undefined;
      },
      { deadlineMs, what: () => `a leader that ${ids.join(", ")} agree on\n${this.outputs()}` },
    );
  }

  /** The feature level that the running nodes will reach. A missing member keeps a new cluster at the base level. */
  private async targetLevel(): Promise<number> {
    const levelOf = async (id: string): Promise<number> => {
      const path = "/cluster?consistency=local&detail=all";
      const { members, feature_level: level } = success(await this.client(id).call<ClusterStatus>("GET", path));
      const isWhole = members.every(({ node_id: member }) => this.runningIds.includes(member));
      return isWhole && level !== undefined ? Math.min(level.supported, level.hold ?? Infinity) : BASE_LEVEL;
    };
    return Math.min(...(await Promise.all(this.runningIds.map(levelOf))));
  }

  /** Waits until every group has the feature level that the cluster will reach. */
  async featureLevelRaised(): Promise<void> {
    const isRaised = async () => {
      const target = await this.targetLevel();
      const pages = await Promise.all(
        this.runningIds.map(async (id) =>
          (
            await fetch(`${this.url(id)}/metrics`, { headers: bearerHeaders(this.adminToken), tls: { ca: this.ca } })
          ).text(),
        ),
      );
      const levels = pages.join("").matchAll(/^mufakat_feature_level\{group="(\d+)"\} (\d+)$/gm);
      const groups = [...Map.groupBy(levels, ([, group]) => group).values()];
      return groups.length > 0 && groups.every((replicas) => replicas.some(([, , level]) => Number(level) >= target));
    };
    await eventually(isRaised, {
      deadlineMs: START_MS,
      intervalMs: 50,
      what: "every group to raise its feature level",
    });
  }

  get runningIds(): string[] {
    return this.nodes
      .filter(({ process: child, paused }) => !paused && child?.exitCode === null && child.signalCode === null)
      .map((node) => node.id);
  }

  /** Partitions the groups from each other. This and the next two methods need proxies or namespaces. */
  partition(...groups: readonly (readonly string[])[]): void {
    for (const from of this.ids) {
      for (const to of this.others(from)) {
        const together = groups.some((group) => group.includes(from) && group.includes(to));
        if (together) this.network.unblock(from, to);
        else this.network.block(from, to);
      }
    }
  }

  /** Blocks traffic from `from` to `to`. The reverse direction stays open. */
  blockOneWay(from: string, to: string): void {
    this.network.block(from, to);
  }

  /** Blocks the node's incoming peer traffic. Its outgoing traffic still passes. */
  deafen(id: string): void {
    for (const other of this.others(id)) this.network.block(other, id);
  }

  heal(): void {
    this.network.heal();
  }

  outputs(): string {
    return this.nodes.map((node) => `--- ${node.id}\n${node.output.slice(-4_000)}`).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isDisposed = true;
    for (const node of this.nodes) {
      node.ending = true;
      if (platform.hasSignals) node.process?.kill("SIGCONT");
      node.process?.kill("SIGKILL");
    }
    await Promise.all(this.nodes.map((node) => node.process?.exited));
    this.network.close();
    rmSync(this.directory, { recursive: true, force: true });
  }

  private certify(): Promise<void> {
    const addresses = this.nodes.map(
      ({ id, peerPort }) => [id, { host: this.network.host(id), port: peerPort }] as const,
    );
    return writeCertificates(this.keys, "test", new Map(addresses));
  }

  private allocate(): void {
    const ports = this.launcher.ports(this.options.size * 2);
    for (let i = 0; i < this.options.size; i++) {
      const id = `node${i + 1}`;
      const [clientPort = 0, peerPort = 0] = ports.slice(2 * i);
      const dataDirectory = join(this.directory, id);
      const state = { process: undefined, paused: false, ending: false, output: "" };
      this.nodes.push({ id, clientPort, peerPort, dataDirectory, ...state });
    }
    const { network, proxied, ledger } = this.options;
    const addresses = this.nodes.map(({ id, peerPort }) => [id, { host: "127.0.0.1", port: peerPort }] as const);
    if (ledger === true) writeGenesis(this.keys, "test", new Map(addresses));
    if (this.options.tokens !== undefined) {
      this.adminToken = readFileSync(writeFirstToken(this.directory).token, "utf8").trim();
      writeSqsKey(join(this.directory, SQS_KEY_FILE));
    }
    if (this.launcher.network !== undefined) this.network = this.launcher.network(this.nodes);
    else if (network !== undefined) this.network = network(this.nodes);
    else if (proxied === true) this.network = new ProxyNetwork(this.nodes);
  }
}

function usesRedis(inputs: readonly string[], variables: Readonly<Record<string, string>>): boolean {
  return /[-_]store[ =]redis\b/i.test([...inputs, ...Object.entries(variables).flat()].join(" "));
}

/** The environment without anything that would configure a node or colour its output. */
export function cleanEnvironment(): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const [name, value] of Object.entries(process.env)) {
    if (value !== undefined && !/^(MUFAKAT_|PORT$|NODE_ID$|ALL_NODES$|REDIS_|OTEL_)/.test(name)) kept[name] = value;
  }
  return kept;
}
