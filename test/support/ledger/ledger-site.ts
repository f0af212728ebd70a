/** Runs validators as the manual does: with the files of `mufakat init`, found beside `--secrets`, under TLS and tokens. */
import { expect } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ledgerStatus } from "../../../src/api/ledger/operations.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import { type CommandRun, runCommand } from "../cli/run-command.ts";
import { NodeClient, success } from "../cluster/node-client.ts";
import {
  cleanEnvironment,
  DATA_ROOT,
  defaultProgram,
  type Program,
  SLOW_HEARTBEATS,
} from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";

/** These flags turn on the security that a node requires by default when it listens beyond loopback. */
const SECURE = ["--peer-tls", "require", "--client-tls", "require", "--tokens", "require"];

export class LedgerSite implements AsyncDisposable {
  readonly directory = mkdtempSync(join(DATA_ROOT, "mufakat-site-"));
  readonly ids = ["node1", "node2", "node3"];
  /** The program for commands, and for nodes that start from now on. */
  program: Program = defaultProgram();
  private readonly ports = freePorts(this.ids.length);
  private readonly processes = new Map<string, Bun.Subprocess>();

  /** Writes the directory `keys`. */
  static async create(): Promise<LedgerSite> {
    const site = new LedgerSite();
    const nodes = site.ids.map((id) => `${id}=127.0.0.1:${site.port(id) + 1_000}`);
    await site.run("init", site.path("keys"), "--nodes", nodes.join(","));
    site.useToken(readFileSync(site.path("keys", "admin.token"), "utf8"));
    return site;
  }

  path(...names: string[]): string {
    return join(this.directory, ...names);
  }

  url(id: string): string {
    return `https://127.0.0.1:${this.port(id)}`;
  }

  get credentials(): { readonly token: string; readonly ca: string } {
    const read = (...names: string[]): string => readFileSync(this.path(...names), "utf8");
    return { token: read("token").trim(), ca: read("keys", "ca.pem") };
  }

  client(id: string): NodeClient {
    return new NodeClient(this.url(id), this.credentials.token, this.credentials.ca);
  }

  /** The flags with which a command reaches the node. */
  at(id: string): string[] {
    return ["--url", this.url(id), "--ca", this.path("keys", "ca.pem"), "--token-file", this.path("token")];
  }

  keyFlags(id: string, keys = "keys"): string[] {
    return ["--genesis", this.path(keys, "genesis.json"), "--secrets", this.path(keys, `${id}.secrets.json`)];
  }

  get joinFlags(): string[] {
    return ["--join", this.url("node1"), "--token-file", this.path("token")];
  }

  attempt(...inputs: string[]): Promise<CommandRun> {
    return runCommand([...this.program, ...inputs]);
  }

  async run(...inputs: string[]): Promise<CommandRun> {
    const result = await this.attempt(...inputs);
    expect(result.code, result.stderr).toBe(0);
    return result;
  }

  serveInputs(id: string, ...flags: string[]): string[] {
    const place = ["--id", id, "--data", this.path(id), "--listen", `127.0.0.1:${this.port(id)}`];
    return ["serve", ...place, ...SECURE, ...SLOW_HEARTBEATS, ...flags];
  }

  /**
   * Starts or restarts a node. It first deletes the `.used` marker beside the node's key, which a read-only mount would
   * lack.
   */
  async start(id: string, ...flags: string[]): Promise<void> {
    await this.stop(id);
    for (const name of readdirSync(this.directory, { recursive: true, encoding: "utf8" })) {
      if (name.endsWith(`${id}.secrets.json.used`)) rmSync(this.path(name));
    }
    const command = [...this.program, ...this.serveInputs(id, ...flags)];
    const output = Bun.file(this.path(`${id}.log`));
    writeFileSync(this.path(`${id}.log`), "");
    this.processes.set(id, Bun.spawn(command, { stdio: ["ignore", output, "ignore"], env: cleanEnvironment() }));
  }

  async ready(...ids: string[]): Promise<void> {
    for (const id of ids) {
      await this.until(`${id} is ready`, async () => (await this.client(id).call("GET", "/readyz")).status === 200);
    }
  }

  /** Lets a node join node1, and waits until it votes. */
  async join(id: string, ...flags: string[]): Promise<void> {
    await this.start(id, ...flags, ...this.joinFlags);
    await this.ready(id);
    await this.until(`${id} votes`, async () => {
      const { body } = await this.client(id).call<{ members: { node_id: string; role: string }[] }>("GET", "/cluster");
      return body.members.some((member) => member.node_id === id && member.role === "voter");
    });
  }

  async stop(id: string): Promise<void> {
    const node = this.processes.get(id);
    node?.kill("SIGKILL");
    await node?.exited;
  }

  async destroy(...ids: string[]): Promise<void> {
    for (const id of ids) await this.stop(id);
    for (const id of ids) rmSync(this.path(id), { recursive: true, force: true });
  }

  /** Destroys the cluster, and restores it as node1, which does not run yet. */
  async restore(backup: string, ...flags: string[]): Promise<void> {
    await this.destroy(...this.ids);
    const { stdout } = await this.run("restore", backup, "--data", this.path("node1"), "--json", ...flags);
    this.useToken((JSON.parse(stdout) as { admin_token: string }).admin_token);
  }

  async status(id: string): Promise<OperationOutput<typeof ledgerStatus>> {
    return success(await this.client(id).call<OperationOutput<typeof ledgerStatus>>("GET", "/pbft/status"));
  }

  /** What the node has logged since its last start. */
  logOf(id: string): string {
    return readFileSync(this.path(`${id}.log`), "utf8");
  }

  until<Value>(what: string, probe: () => Promise<Value | undefined | false>): Promise<Value> {
    const tailOf = (id: string): string => `--- ${id}\n${this.logOf(id).slice(-3_000)}`;
    const explain = (): string => [what, ...this.processes.keys().map(tailOf)].join("\n");
    return eventually(probe, { deadlineMs: 60_000, intervalMs: 100, what: explain });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const id of this.ids) await this.stop(id);
    rmSync(this.directory, { recursive: true, force: true });
  }

  private port(id: string): number {
    return this.ports[this.ids.indexOf(id)]!;
  }

  private useToken(token: string): void {
    writeFileSync(this.path("token"), token, { mode: 0o600 });
  }
}
