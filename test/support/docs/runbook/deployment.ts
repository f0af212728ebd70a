/** Four nodes with a ledger, TLS and tokens, installed as docs/operating/deploy.md says, and their operator's machine. */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { eventually } from "../../eventually.ts";
import { NodeClient } from "../../cluster/node-client.ts";
import { DATA_ROOT, defaultProgram, type Program } from "../../cluster/process-cluster.ts";
import { DEADLINE_MS, Machine, NodeMachine } from "./machine.ts";

export class Deployment implements AsyncDisposable {
  readonly nodes: NodeMachine[] = [];
  /** The operator's machine. It has all keys in the directory `keys`, and an admin token. */
  readonly operator: Machine;
  private readonly directory = mkdtempSync(`${DATA_ROOT}/mufakat-runbook-`);
  private readonly machines: Machine[] = [];

  constructor(private readonly program: Program = defaultProgram()) {
    this.operator = this.addMachine("operator");
    this.operator.settings["MUFAKAT_CA"] = this.operator.path("keys/ca.pem");
    this.operator.settings["MUFAKAT_TOKEN_FILE"] = this.operator.path("keys/admin.token");
    for (const id of ["node1", "node2", "node3", "node4"]) this.addNode(id);
  }

  /** Creates the keys, gives each node its own, and starts the nodes. */
  async start(): Promise<void> {
    const peers = this.nodes.map(({ id, peerAddress }) => `${id}=${peerAddress}`);
    await this.operator.run(`mufakat init keys --nodes ${peers.join(",")}`);
    for (const node of this.nodes) {
      this.copyKeys(node, "genesis.json", "access.json", `${node.id}.secrets.json`, `${node.id}.tls.pem`);
      node.settings["MUFAKAT_GENESIS"] = "keys/genesis.json";
      node.settings["MUFAKAT_SECRETS"] = `keys/${node.id}.secrets.json`;
      node.start();
    }
    for (const node of this.nodes) await this.ready(node);
  }

  addMachine(name: string): Machine {
    const machine = new Machine(`${this.directory}/${name}`, this.program);
    this.machines.push(machine);
    return machine;
  }

  /** Adds a machine with a node's settings, but without keys. */
  addNode(id: string): NodeMachine {
    const node = new NodeMachine(id, `${this.directory}/${id}`, this.program);
    mkdirSync(node.path("keys"));
    this.machines.push(node);
    this.nodes.push(node);
    this.listAddresses();
    return node;
  }

  /** Adds a machine with a certificate of its own, which is not a validator. */
  async addCertifiedNode(id: string): Promise<NodeMachine> {
    const node = this.addNode(id);
    await this.operator.run(`mufakat certs issue ${id} --dir keys --names 127.0.0.1`);
    this.copyKeys(node, `${id}.tls.pem`);
    node.settings["MUFAKAT_TLS"] = `keys/${id}.tls.pem`;
    return node;
  }

  /** Starts a node with `--join` and the admin token. */
  join(node: NodeMachine, member: NodeMachine): void {
    node.start(`env MUFAKAT_TOKEN=${this.adminToken} mufakat serve --join ${member.url}`);
  }

  /** Gives the operator's commands the present addresses of all nodes. */
  listAddresses(): void {
    this.operator.settings["MUFAKAT_URL"] = this.nodes.map(({ url }) => url).join(",");
  }

  copyKeys(node: NodeMachine, ...names: readonly string[]): void {
    for (const name of names) copyFileSync(this.operator.path("keys", name), node.path("keys", name));
  }

  node(id: string): NodeMachine {
    const node = this.nodes.find((each) => each.id === id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  get running(): NodeMachine[] {
    return this.nodes.filter((node) => node.isRunning);
  }

  get adminToken(): string {
    return readFileSync(this.operator.path("keys/admin.token"), "utf8").trim();
  }

  set adminToken(token: string) {
    writeFileSync(this.operator.path("keys/admin.token"), token);
  }

  /** @param token null for a client without one */
  client(node: NodeMachine, token: string | null = this.adminToken): NodeClient {
    return new NodeClient(node.url, token ?? undefined, readFileSync(this.operator.path("keys/ca.pem"), "utf8"));
  }

  /** Starts the node with its settings, and waits for `/readyz`. */
  async startNode(node: NodeMachine, line?: string): Promise<void> {
    node.start(line);
    await this.ready(node);
  }

  async ready(node: NodeMachine): Promise<void> {
    const hasSettled = async (): Promise<boolean> =>
      !node.isRunning || (await this.client(node, null).call("GET", "/readyz", { timeoutMs: 2_000 })).status === 200;
    const what = (): string => `${node.id} is ready\n${this.logs()}`;
    await eventually(hasSettled, { deadlineMs: DEADLINE_MS, intervalMs: 100, what });
    if (!node.isRunning) throw new Error(`${node.id} exited with ${await node.exit()}\n${node.log}`);
  }

  logs(): string {
    return this.nodes.map(({ id, log }) => `--- ${id}\n${log.slice(-2_000)}`).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // `mufakat up` needs SIGTERM to end its nodes.
    await Promise.all(this.machines.map((each) => each.stop(each instanceof NodeMachine ? "SIGKILL" : "SIGTERM")));
    rmSync(this.directory, { recursive: true, force: true });
  }
}
