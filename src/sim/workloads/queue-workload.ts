import type { OperationFailure } from "../../node/engine/consensus/ingress.ts";
import { queueOperationOptions } from "../../node/engine/shards/queue-protocol.ts";
import { Hash } from "../../core/kernel/hash.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import type { AppliedLog } from "../checks/applied-log.ts";
import { operationKey } from "../checks/map-keys.ts";
import { EffectSender } from "./effect-sender.ts";
import { JobClient } from "./job-client.ts";
import { type CommandSource, QueueClient, simQueues } from "./queue-client.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { SimShard } from "../nodes/sim-process.ts";
import { check } from "../checks/violation.ts";
import { SqsClient } from "./sqs-client.ts";
import { StoreClient } from "./store-client.ts";
import { WorkerClient } from "./worker-client.ts";
import type { World } from "../world.ts";

/** One request of a client to one node. */
interface Attempt {
  readonly client: CommandSource;
  readonly command: ShardCommand;
  readonly idempotencyKey: string | undefined;
  readonly node: SimNode;
  shard: SimShard | undefined;
  /** The sequence number at the ingress, or 0 before submission. */
  sequence: number;
  /** The client has stopped waiting for this attempt, but the node does not know that. */
  readonly isLate: boolean;
}

const CLIENTS = 6;
/**
 * The number of worker clients. In runs with workers, they use the same queues as `CLIENTS_BESIDE_WORKERS` plain
 * clients.
 */
const WORKERS = 3;
const CLIENTS_BESIDE_WORKERS = 2;
const REQUESTS_PER_WORKER = 3;
/** In runs with stores: the workers that commit transactions, and the senders of their effects. */
const STORE_WORKERS = 2;
const EFFECT_SENDERS = 2;
/** The fraction of a worker's requests that reach their node after the client has given up, and the longest delays. */
const LATE_REQUESTS = 0.15;
const LATE_MS = [1, 100, 1_000];
const RETRIES = 0.7;
const ABANDONS = 0.06;
const LOST_ANSWERS = 0.03;
/** A claim returns at once if there is no job, so job clients pause this long between requests while draining. */
const JOB_POLL_MS = 300;
/** How long a client waits if it has nothing to do. */
const IDLE_MS = 100;
/** Backoff after a refused connection. */
const REFUSED_PAUSE_MS = 30;

/** Drives the publishers and consumers of one shard, including retries, disconnects and lost answers. */
export class QueueWorkload {
  readonly ends = new Map<string, number>();
  private readonly attempts = new Set<Attempt>();
  private readonly hash = new Hash();
  private mode: "asking" | "stopped" | "draining" = "asking";
  private readonly clients: CommandSource[] = [];

  constructor(
    private readonly world: World,
    private readonly applied: AppliedLog<ShardResult, ShardMachine>,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
    parts: { readonly workers: boolean; readonly jobs: boolean; readonly stores: boolean },
  ) {
    const start = (count: number, requests: number, create: (id: number) => CommandSource): void => {
      for (let i = 0; i < count; i++) this.add(create(this.clients.length + 1), requests);
    };
    const wallMs = (): number => Math.floor(world.scheduler.nowMs);
    const hasWorkers = parts.workers || parts.jobs || parts.stores;
    start(hasWorkers ? CLIENTS_BESIDE_WORKERS : CLIENTS, 1, (id) => new QueueClient(id, random));
    if (parts.workers) {
      start(WORKERS, REQUESTS_PER_WORKER, (id) => new WorkerClient(id, random));
      start(1, REQUESTS_PER_WORKER, (id) => new SqsClient(id, random));
    }
    if (parts.jobs) start(WORKERS, REQUESTS_PER_WORKER, (id) => new JobClient(id, random, wallMs));
    if (parts.stores) {
      const deps = { random, wallMs, replica: () => random.pick(nodes).process?.shard?.queues };
      start(STORE_WORKERS, REQUESTS_PER_WORKER, (id) => new StoreClient(id, new WorkerClient(id, random), deps));
      start(1, REQUESTS_PER_WORKER, (id) => new StoreClient(id, new QueueClient(id, random), deps));
      start(EFFECT_SENDERS, REQUESTS_PER_WORKER, (id) => new EffectSender(id, deps));
    }
  }

  /** Number of requests in flight. */
  get pending(): number {
    return this.attempts.size;
  }

  /** Stops sending new requests. */
  stop(): void {
    this.mode = "stopped";
  }

  /** Makes the clients receive and ack all remaining messages. */
  drain(): void {
    this.mode = "draining";
    for (const client of this.clients) this.think(client);
  }

  /** Ends the node's requests in flight with an unknown outcome. */
  nodeCrashed(node: SimNode): void {
    for (const attempt of this.attempts) if (attempt.node === node) this.end(attempt, "connection lost", true);
  }

  /** @param requests how many requests the client keeps in flight */
  private add(client: CommandSource, requests: number): void {
    this.clients.push(client);
    for (let i = 0; i < requests; i++) this.think(client);
  }

  private think(client: CommandSource): void {
    const thinkMs = -Math.log(1 - this.random.next()) * this.world.profile.thinkMs;
    const pauseMs = this.mode === "draining" && client instanceof JobClient ? JOB_POLL_MS : 0;
    this.world.scheduler.after(thinkMs + pauseMs, 0, () => this.act(client));
  }

  private act(client: CommandSource): void {
    if (this.mode === "stopped") return;
    const node = this.random.pick(this.nodes);
    const command = this.mode === "draining" ? client.drain(this.random.pick(simQueues)) : client.next();
    if (command === undefined) return this.world.scheduler.after(IDLE_MS, 0, () => this.think(client));
    const isRepeatable =
      command.type === "publish" || command.type === "settle" || command.type === "commitTransactions";
    const idempotencyKey = isRepeatable && this.random.chance(0.4) ? `q-${client.id}-${client.requests}` : undefined;
    this.attempt(client, node, command, idempotencyKey);
  }

  private attempt(
    client: CommandSource,
    node: SimNode,
    command: ShardCommand,
    idempotencyKey: string | undefined,
  ): void {
    if (node.process === undefined) {
      this.count("connection refused");
      client.unanswered?.(command);
      this.world.scheduler.after(REFUSED_PAUSE_MS, 0, () => this.act(client));
      return;
    }
    const isLate = client.unanswered !== undefined && this.mode === "asking" && this.random.chance(LATE_REQUESTS);
    const attempt: Attempt = { client, command, idempotencyKey, node, shard: undefined, sequence: 0, isLate };
    this.attempts.add(attempt);
    this.world.trace.add(node.id, `consumer ${client.id} sends`, command);
    node.later(isLate ? this.random.next() * this.random.pick(LATE_MS) : 0, () => this.submit(attempt));
    if (!isLate) return;
    client.unanswered?.(command);
    this.think(client);
  }

  private submit(attempt: Attempt): void {
    const { node, command, idempotencyKey } = attempt;
    const { process } = node;
    if (process?.shard === undefined || !this.attempts.has(attempt)) return;
    attempt.shard = process.shard;
    const { ingress } = process.shard.host;
    const options = queueOperationOptions(command, idempotencyKey);
    attempt.sequence =
      ingress.submit(command, process.engine.nowMs(), options, (end) => {
        if (!this.attempts.has(attempt)) return;
        if ("result" in end) this.answered(attempt, end.result);
        else this.failed(attempt, end.failure);
      }) ?? 0;
    process.engine.wake();
    if (options.waitMs !== undefined && this.random.chance(ABANDONS)) this.abandonLater(attempt, options.waitMs);
  }

  private abandonLater(attempt: Attempt, waitMs: number): void {
    attempt.node.later(this.random.next() * waitMs, () => {
      const { process } = attempt.node;
      if (!this.attempts.has(attempt) || process === undefined) return;
      attempt.shard?.host.ingress.abandon(attempt.sequence, process.engine.nowMs());
      process.engine.wake();
      this.end(attempt, "abandoned", false);
    });
  }

  private answered(attempt: Attempt, result: ShardResult): void {
    const { client, command, shard, node, sequence } = attempt;
    const { process } = node;
    if (shard === undefined || process === undefined) return;
    if (command.type === "receive" && result.type === "received" && this.random.chance(LOST_ANSWERS)) {
      shard.host.ingress.undelivered(sequence, process.engine.nowMs());
      this.end(attempt, "answer lost", false);
      return;
    }
    const first = this.applied.result(operationKey(shard.host.ingress.identity, sequence));
    check(first?.hash === this.hash.reset().value(result).finish(), "answers match the log", () => {
      return `${JSON.stringify(command)} returns ${JSON.stringify(result)}`;
    });
    if (command.type === "subscribe" || command.type === "numbered") {
      if (shard.host.isOutside) this.count("relayed to a worker");
      if (attempt.isLate || this.random.chance(LOST_ANSWERS)) return this.end(attempt, "answer lost", false);
    }
    this.world.trace.add(node.id, `consumer ${client.id} receives`, result);
    this.end(attempt, result.type === "error" ? result.code : result.type, false, result);
  }

  private failed(attempt: Attempt, failure: OperationFailure): void {
    const { shard, sequence } = attempt;
    // A definitely refused operation must never execute, even if copies are still in flight (rule Q2).
    if (failure !== "outcome_unknown" && shard !== undefined && sequence > 0) {
      this.applied.mustNotHappen(operationKey(shard.host.ingress.identity, sequence));
    }
    this.end(attempt, failure, true);
  }

  private end(attempt: Attempt, how: string, retry: boolean, result?: ShardResult): void {
    this.attempts.delete(attempt);
    this.count(how);
    const { client, command, idempotencyKey } = attempt;
    if (attempt.isLate) return;
    if (result === undefined) client.unanswered?.(command);
    else client.learn(command, result);
    if (this.mode !== "stopped" && retry && idempotencyKey !== undefined && this.random.chance(RETRIES)) {
      const node = this.random.pick(this.nodes);
      this.world.scheduler.after(this.random.next() * 50, 0, () => {
        if (this.mode === "asking") this.attempt(client, node, command, idempotencyKey);
        else this.act(client);
      });
    } else this.think(client);
  }

  private count(end: string): void {
    this.ends.set(end, (this.ends.get(end) ?? 0) + 1);
  }
}
