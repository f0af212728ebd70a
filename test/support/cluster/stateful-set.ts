import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { writeFirstToken } from "../../../src/node/server/plumbing/access/first-token.ts";
import { GENESIS_FILE, writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { writeCertificates } from "../../../src/node/server/plumbing/tls/key-directory.ts";
import { runCommand } from "../cli/run-command.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { NodeClient } from "./node-client.ts";
import { cleanEnvironment, DATA_ROOT, defaultProgram, SLOW_HEARTBEATS } from "./process-cluster.ts";
import { secretsFile } from "../../../src/node/server/plumbing/base/configuration.ts";

const PODS = [0, 1, 2, 3, 4];
const RESTART_MS = 500;

interface Pod {
  readonly process: Bun.Subprocess;
  readonly logFile: string;
}

/** Runs the nodes `pod-0` to `pod-4` from one template, with TLS and tokens, and restarts them as a kubelet does. */
export class StatefulSet implements AsyncDisposable {
  readonly directory = mkdtempSync(join(DATA_ROOT, "mufakat-set-"));
  readonly keys = join(this.directory, "keys");
  readonly tokenFile = join(this.keys, "admin.token");
  /** Where the next start finds the ledger's keys. */
  ledgerKeys = this.keys;
  /** Further variables for the next start of any pod. */
  variables: Readonly<Record<string, string>> = {};
  private readonly ports = freePorts(2 * PODS.length);
  private readonly pods = new Map<number, Pod>();
  private readonly wanted = new Set<number>();
  private readonly kubelet = setInterval(() => this.start(...this.wanted), RESTART_MS);

  private constructor(private readonly founders: readonly number[]) {}

  static async install(size: number, hasLedger: boolean): Promise<StatefulSet> {
    const set = new StatefulSet(PODS.slice(0, size));
    const nodes = PODS.map((pod) => [`pod-${pod}`, { host: "127.0.0.1", port: set.peerPort(pod) }] as const);
    if (hasLedger) writeGenesis(set.keys, "mufakat", new Map(nodes.slice(0, size)));
    await writeCertificates(set.keys, "mufakat", new Map(nodes));
    writeFirstToken(set.keys);
    await set.wipe(...PODS);
    return set;
  }

  get credentials(): { readonly token: string; readonly ca: string } {
    return { token: readFileSync(this.tokenFile, "utf8").trim(), ca: readFileSync(join(this.keys, "ca.pem"), "utf8") };
  }

  /** The variables with which pods join. */
  get joining(): Record<string, string> {
    return { MUFAKAT_JOIN: this.url(0), MUFAKAT_TOKEN: this.credentials.token };
  }

  url(pod: number): string {
    return `https://127.0.0.1:${this.ports[pod]}`;
  }

  volume(pod: number): string {
    return join(this.directory, `pod-${pod}`);
  }

  files(pod: number): string[] {
    return readdirSync(this.volume(pod));
  }

  /** The output of the pod's latest start. */
  log(pod: number): string {
    const file = this.pods.get(pod)?.logFile;
    return file === undefined ? "" : readFileSync(file, "utf8") + readFileSync(`${file}.errors`, "utf8");
  }

  async statusOf(pod: number, path: string): Promise<number> {
    const { token, ca } = this.credentials;
    return (await new NodeClient(this.url(pod), token, ca).call("GET", path, { timeoutMs: 2_000 })).status;
  }

  /** Runs a command against `pod-0`, and repeats it while the cluster is busy with another change. */
  async run(...words: string[]): Promise<string> {
    const flags = ["--url", this.url(0), "--ca", join(this.keys, "ca.pem"), "--token-file", this.tokenFile];
    const attempt = async () => {
      const run = await runCommand([...defaultProgram(), ...words, ...flags, "--json"]);
      return !(run.stdout + run.stderr).includes("change_under_way") && run;
    };
    const { code, stdout, stderr } = await this.until(words.join(" "), attempt);
    if (code !== 0) throw new Error(`${words.join(" ")} exited with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  until<Value>(what: string, probe: () => Promise<Value | false> | Value | false): Promise<Value> {
    const logs = (): string => PODS.map((pod) => `--- pod-${pod}\n${this.log(pod).slice(-1_500)}`).join("\n");
    return eventually<Value>(probe, { intervalMs: 100, deadlineMs: 60_000, what: () => `${what}\n${logs()}` });
  }

  /** Keeps the pods running. */
  start(...pods: number[]): void {
    for (const pod of pods) {
      this.wanted.add(pod);
      const child = this.pods.get(pod)?.process;
      if (child === undefined || child.exitCode !== null || child.signalCode !== null) this.spawn(pod);
    }
  }

  /** Starts the pods, and waits until they are ready. */
  async ready(...pods: number[]): Promise<void> {
    this.start(...pods);
    for (const pod of pods)
      await this.until(`pod-${pod} is ready`, async () => (await this.statusOf(pod, "/readyz")) === 200);
  }

  /** Starts the pod unless it runs, and waits for its exit code without restarting it. */
  exit(pod: number): Promise<number> {
    this.start(pod);
    this.wanted.delete(pod);
    return this.until<number>(`pod-${pod} exits`, () => this.pods.get(pod)?.process.exitCode ?? false);
  }

  async kill(...pods: number[]): Promise<void> {
    for (const pod of pods) {
      this.wanted.delete(pod);
      this.pods.get(pod)?.process.kill("SIGKILL");
    }
    for (const pod of pods) await this.pods.get(pod)?.process.exited;
  }

  /** Kills the pods, and gives them new volumes. */
  async wipe(...pods: number[]): Promise<void> {
    await this.kill(...pods);
    for (const pod of pods) {
      rmSync(this.volume(pod), { recursive: true, force: true });
      mkdirSync(join(this.volume(pod), "lost+found"), { recursive: true });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.kubelet);
    await this.kill(...PODS);
    rmSync(this.directory, { recursive: true, force: true });
  }

  private peerPort(pod: number): number {
    return this.ports[PODS.length + pod] ?? 0;
  }

  private spawn(pod: number): void {
    const id = `pod-${pod}`;
    // Each start gets its own copy of the key. As on a read-only mount, no start sees the mark of an earlier one.
    const mount = mkdtempSync(join(this.directory, "mount-"));
    const secrets = join(mount, "secrets.json");
    const key = join(this.ledgerKeys, secretsFile(id));
    if (existsSync(key)) copyFileSync(key, secrets);
    else mkdirSync(secrets);
    const genesis = join(this.ledgerKeys, GENESIS_FILE);
    const env = {
      ...cleanEnvironment(),
      MUFAKAT_ID: id,
      MUFAKAT_DATA: this.volume(pod),
      MUFAKAT_PEERS: this.founders.map((each) => `pod-${each}=127.0.0.1:${this.peerPort(each)}`).join(),
      MUFAKAT_LISTEN: new URL(this.url(pod)).host,
      MUFAKAT_ADVERTISE: new URL(this.url(pod)).host,
      MUFAKAT_PEER_LISTEN: `127.0.0.1:${this.peerPort(pod)}`,
      MUFAKAT_TLS: join(this.keys, `${id}.tls.pem`),
      MUFAKAT_ACCESS: join(this.keys, "access.json"),
      MUFAKAT_STOP_WAIT: "86400",
      // These three are the default beyond loopback.
      MUFAKAT_PEER_TLS: "require",
      MUFAKAT_CLIENT_TLS: "require",
      MUFAKAT_TOKENS: "require",
      ...(existsSync(genesis) && { MUFAKAT_GENESIS: genesis, MUFAKAT_SECRETS: secrets }),
      ...this.variables,
    };
    const logFile = join(mount, "log");
    const output = { stdout: Bun.file(logFile), stderr: Bun.file(`${logFile}.errors`) };
    const child = Bun.spawn([...defaultProgram(), "serve", ...SLOW_HEARTBEATS], { env, ...output });
    this.pods.set(pod, { process: child, logFile });
  }
}
