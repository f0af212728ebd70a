/** Checks every subsystem through every running node, against all that earlier checks wrote. */
import { expect } from "bun:test";
import type { ledgerStatus, readEntry, submitEntry } from "../../../../src/api/ledger/operations.ts";
import type { OperationOutput } from "../../../../src/api/operation.ts";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";
import { answered } from "../../answered.ts";
import { eventually } from "../../eventually.ts";
import { samplesOf, valuesOf } from "../../telemetry/metrics-text.ts";
import { type NodeClient, type Reply, success } from "../../cluster/node-client.ts";
import type { Deployment } from "./deployment.ts";
import { DEADLINE_MS, type NodeMachine } from "./machine.ts";

type Receipt = OperationOutput<typeof submitEntry> & Pick<OperationOutput<typeof readEntry>, "certificate">;
type LedgerStatus = OperationOutput<typeof ledgerStatus>;

interface Message {
  readonly id: string;
  readonly data: unknown;
}

/** The state that the cluster must have. A backup saves it. */
export interface State {
  /** Fencing tokens, by lock. */
  readonly holds: Record<string, number>;
  /** Each session holds one permit of the semaphore. */
  readonly sessions: string[];
  readonly messages: Record<string, Message[]>;
  /** The digest of each ledger entry's batch, by sequence number. */
  readonly entries: Record<number, string>;
}

const SHARDS = 8;
const DAY = 86_400;
const PERMITS = 1_000;

/** Returns the name of a queue that the shard stores. */
export function queueOn(shard: number): string {
  return Array.from({ length: 100 }, (_, i) => `orders-${i}`).find((name) => shardOf(name, SHARDS) + 1 === shard)!;
}

const QUEUES = Array.from({ length: SHARDS }, (_, i) => queueOn(i + 1));

/** Like {@link answered}, but requires success. */
export async function served<Body>(request: () => Promise<Reply<Body>>, passing?: number[]): Promise<Body> {
  return success(await answered(request, passing));
}

/** Waits until the assertions pass. */
export async function soon(assertions: () => Promise<void>): Promise<void> {
  const hasPassed = (): Promise<boolean> => assertions().then(() => true);
  await eventually(hasPassed, { deadlineMs: DEADLINE_MS, intervalMs: 250, what: "" }).catch(assertions);
}

export class HealthCheck {
  state: State = {
    holds: {},
    sessions: [],
    messages: Object.fromEntries(QUEUES.map((queue) => [queue, []])),
    entries: {},
  };
  highestFencingToken = 0;
  /** All receipts that were given under the present genesis. */
  readonly receipts: Receipt[] = [];
  private isClosed = false;
  /** The last entry of the ledger that the present one continues. */
  private cut = 0;
  /** All identifiers that were ever given, including those of lost state. */
  private readonly identifiers = new Set<string>();
  private readonly tokens = { valid: [] as string[], void: [] as string[] };
  private names = 0;

  constructor(private readonly deployment: Deployment) {}

  /** Expects a new cluster that was made from this state. */
  expectNewCluster(state: State, adminToken: string): void {
    this.state = structuredClone(state);
    this.tokens.void.push(...this.tokens.valid.splice(0), this.deployment.adminToken);
    this.deployment.adminToken = adminToken;
    this.isClosed = true;
  }

  /** Expects a successor of the closed ledger, whose genesis file is now the operator's. */
  expectContinued(cut: number): void {
    this.isClosed = false;
    this.cut = cut;
    this.receipts.length = 0;
    // A successor may reuse the numbers of lost entries, because a number is unique only under one genesis.
    for (const given of this.identifiers) if (given.startsWith("ledger entry")) this.identifiers.delete(given);
  }

  async everything(): Promise<void> {
    const { running } = this.deployment;
    try {
      for (const node of running) await this.deployment.ready(node);
      await soon(() => this.status());
      for (const node of running) {
        const client = this.deployment.client(node);
        await this.locks(client);
        await this.semaphores(client);
        await this.queues(client);
        await this.cache(client);
        await this.ledger(node);
        await this.accessTokens(node);
        await soon(() => this.metrics(node));
      }
      await this.offline();
    } catch (error) {
      const { stdout } = await this.deployment.operator.run("mufakat status", "any");
      console.error(`${this.deployment.logs()}\n${stdout}`);
      throw error;
    }
  }

  /** Returns the values of a metric on one node. */
  async metric(node: NodeMachine, name: string, labels: Record<string, string> = {}): Promise<number[]> {
    return valuesOf(samplesOf(await this.deployment.client(node).metrics()), name, labels);
  }

  private newName(kind: string): string {
    return `${kind}-${++this.names}`;
  }

  private expectNew(identifier: string): void {
    expect(this.identifiers.has(identifier), `${identifier} was given before`).toBe(false);
    this.identifiers.add(identifier);
  }

  private expectHigher(fencingToken: number): void {
    expect(fencingToken).toBeGreaterThan(this.highestFencingToken);
    this.highestFencingToken = fencingToken;
  }

  private async status(): Promise<void> {
    const { operator, running } = this.deployment;
    const { stdout } = await operator.run("mufakat status --json");
    const { nodes, shards } = JSON.parse(stdout) as {
      nodes: { node_id: string; reachable: boolean }[];
      shards: { leader: string | null; in_sync?: string[] }[];
    };
    const reached = nodes.filter((node) => node.reachable).toSorted((a, b) => a.node_id.localeCompare(b.node_id));
    const isWhole = reached.length === nodes.length;
    const sound = {
      membership: "voter",
      disk: "ok",
      repairing: false,
      stopped: null,
      ...(isWhole && { unreached: [] }),
    };
    expect(reached).toMatchObject(running.map(({ id, address }) => ({ node_id: id, address, ...sound })));
    expect(shards).toHaveLength(SHARDS);
    for (const { leader, in_sync: inSync = [] } of shards) {
      expect(running.map(({ id }) => id)).toContain(leader!);
      if (isWhole) expect(inSync).toHaveLength(Math.min(3, nodes.length));
    }
  }

  private async locks(client: NodeClient): Promise<void> {
    const { locks } = await served(() => client.locks());
    const held = Object.entries(locks).map(([name, lock]) => [name, lock.fencing_token]);
    expect(Object.fromEntries(held)).toEqual(this.state.holds);
    const name = this.newName("lock");
    const { fencing_token: token } = await served(() => client.acquire(name, { owner: "holder", ttl: DAY }));
    this.expectHigher(token);
    this.state.holds[name] = token;
    const [oldest, oldestToken] = Object.entries(this.state.holds)[0]!;
    expect((await answered(() => client.acquire(oldest, { owner: "rival", timeout: 0 }))).status).toBe(423);
    await served(() => client.fence("account", token));
    if (oldest !== name) expect((await answered(() => client.fence("account", oldestToken))).status).toBe(409);
  }

  private async semaphores(client: NodeClient): Promise<void> {
    const { sessions } = this.state;
    await Promise.all(sessions.map((session) => served(() => client.keepalive(session))));
    const { session } = await served(() => client.openSession(DAY));
    this.expectNew(`session ${session}`);
    this.expectHigher((await served(() => client.acquirePermits("pool", { limit: PERMITS, session }))).fencing_token);
    sessions.push(session);
    expect((await served(() => client.semaphore("pool"))).available).toBe(PERMITS - sessions.length);
  }

  /** Adds two messages to a queue of each shard, and acks its oldest. */
  private async queues(client: NodeClient): Promise<void> {
    const check = async (queue: string): Promise<void> => {
      const kept = this.state.messages[queue]!;
      const { messages } = await served(() => client.call<{ messages: Message[] }>("GET", `/queue/${queue}/browse`));
      expect(messages, queue).toMatchObject(kept);
      for (const data of [this.newName("message"), this.newName("message")]) {
        const { id } = await served(() =>
          client.call<Message>("POST", `/queue/${queue}?dedupe_id=${data}`, { body: data }),
        );
        this.expectNew(`message ${id}`);
        kept.push({ id, data });
      }
      const once = { headers: { "Idempotency-Key": this.newName("receive") } };
      const received = await served(() =>
        client.call<{ messages: [{ ack_token: string }] }>("POST", `/queue/${queue}/receive`, {
          ...once,
          body: { max: 1 },
        }),
      );
      expect(received.messages).toMatchObject([kept.shift()!]);
      const [{ ack_token: ackToken }] = received.messages;
      this.expectNew(`ack token ${ackToken}`);
      const headers = { "Idempotency-Key": this.newName("ack") };
      await served(() => client.call("POST", `/queue/ack/${ackToken}`, { headers }));
    };
    await Promise.all(QUEUES.map(check));
  }

  /** Every node has read the previous value, so each must drop its copy. */
  private async cache(client: NodeClient): Promise<void> {
    const body = { data: this.newName("price") };
    const { version } = await served(() => client.call<{ version: string }>("POST", "/cache/price", { body }));
    this.expectNew(`cache version ${version}`);
    for (const node of this.deployment.running) {
      expect(await served(() => this.deployment.client(node).call("GET", "/cache/price"))).toMatchObject(body);
    }
  }

  private async ledger(node: NodeMachine): Promise<void> {
    const client = this.deployment.client(node);
    const body = { pay: this.newName("entry") };
    const submit = (): Promise<Reply<Receipt>> =>
      client.call("POST", `/pbft/request?client=${body.pay}&timestamp=1`, { body });
    if (!this.isClosed) {
      const receipt = await served(submit);
      this.expectNew(`ledger entry ${receipt.sequence}`);
      expect(receipt.sequence).toBeGreaterThan(this.cut);
      this.receipts.push(receipt);
      this.state.entries[receipt.sequence] = receipt.digest;
    } else {
      const error = { code: "cannot_sign", message: expect.stringMatching(/closed.*(restore|recover)/) };
      expect(await submit()).toMatchObject({ status: 503, body: { error } });
    }
    if (!node.isValidator) return;
    await soon(async () => {
      const { signs, byzantine_nodes, notices } = success(await client.call<LedgerStatus>("GET", "/pbft/status"));
      expect([node.id, signs, byzantine_nodes]).toEqual([
        node.id,
        !this.isClosed && (!node.hasLostRecords || node.hasNewKey),
        [],
      ]);
      expect(notices.join().includes("closed")).toBe(this.isClosed);
    });
    for (const [sequence, digest] of Object.entries(this.state.entries)) {
      const read = (): Promise<Reply<OperationOutput<typeof readEntry>>> => client.call("GET", `/pbft/log/${sequence}`);
      expect(await served(read, [404, 503])).toMatchObject({ sequence: Number(sequence), digest });
    }
  }

  private async accessTokens(node: NodeMachine): Promise<void> {
    const admin = this.deployment.client(node);
    const create = (): Promise<{ id: string; token: string }> =>
      served(() => admin.call("POST", "/tokens", { body: { role: "reader" } }));
    const kept = await create();
    const revoked = await create();
    for (const { id } of [kept, revoked]) this.expectNew(`token ${id}`);
    await served(() => admin.call("DELETE", `/tokens/${revoked.id}`));
    this.tokens.valid.push(kept.token);
    this.tokens.void.push(revoked.token);
    await Promise.all(this.tokens.valid.map((token) => served(() => this.deployment.client(node, token).locks())));
    expect((await this.deployment.client(node, kept.token).acquire("refused")).status).toBe(403);
    for (const token of [null, ...this.tokens.void]) {
      expect((await answered(() => this.deployment.client(node, token).locks())).status).toBe(401);
    }
  }

  private async metrics(node: NodeMachine): Promise<void> {
    const samples = samplesOf(await this.deployment.client(node).metrics());
    const faults = [
      "group_stopped",
      "shard_lost",
      "repairing",
      "disk_full",
      "audit_failing",
      "audit_damaged",
      "ledger_liars",
    ];
    const raised = samples.filter(({ name, value }) => faults.includes(name.replace("mufakat_", "")) && value !== 0);
    expect([node.id, raised]).toEqual([node.id, []]);
    expect(valuesOf(samples, "mufakat_raft_has_leader", { group: "0" })).toEqual([1]);
    expect(valuesOf(samples, "mufakat_ledger_closed").includes(1)).toBe(node.isValidator && this.isClosed);
  }

  /** Verifies the oldest receipt, the whole ledger and the audit logs, with the operator's own keys. */
  private async offline(): Promise<void> {
    const { operator, running } = this.deployment;
    const genesis = "--genesis keys/genesis.json";
    await Bun.write(operator.path("receipt.json"), JSON.stringify(this.receipts[0]));
    const source = running.findLast((node) => node.isValidator)!;
    await operator.run(
      `mufakat ledger export --url ${source.url} | tee ledger.jsonl | mufakat ledger verify ${genesis}`,
    );
    const audits = running.map(({ id, data, isValidator, hasLostRecords, hasNewKey }) => {
      const anchors =
        !this.isClosed && (!hasLostRecords || hasNewKey)
          ? `--ledger ledger.jsonl${hasNewKey ? " --replaced" : ""}`
          : "";
      return `mufakat audit verify --id ${id} --data ${data} ${isValidator ? `${genesis} ${anchors}` : "--ca keys/ca.pem"}`;
    });
    await Promise.all([`mufakat ledger verify receipt.json ${genesis}`, ...audits].map((line) => operator.run(line)));
  }
}
