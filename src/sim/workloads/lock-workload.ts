import type { OperationFailure } from "../../node/engine/consensus/ingress.ts";
import { operationOptions } from "../../node/engine/consensus/control-protocol.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { LockView, SemaphoreView } from "../../core/locks/types.ts";
import { operationKey } from "../checks/map-keys.ts";
import type { Invocation } from "../checks/client-checks.ts";
import { Client, isAcquire, semaphores } from "./lock-client.ts";
import { type Asked, ClientHistory } from "./client-history.ts";
import type { AttemptResult, AttemptRecord, ClientRecord } from "./client-records.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { SimProcess } from "../nodes/sim-process.ts";
import { check } from "../checks/violation.ts";
import type { World } from "../world.ts";

/** One request of a client to one node. */
interface Attempt {
  readonly client: Client;
  readonly command: ControlCommand;
  readonly idempotencyKey: string | undefined;
  readonly invocation: Invocation;
  readonly asked: Asked;
  readonly askedMs: number;
  readonly node: SimNode;
  process: SimProcess | undefined;
  /** The sequence number at the ingress, or 0 before submission. */
  sequence: number;
}

/** @param index undefined if the read barrier timed out; the view is then meaningless */
type Told = (index: number | undefined, view: LockView | SemaphoreView) => void;

/** The probability of retrying a failed request that has an idempotency key. */
const RETRIES = 0.7;
const ABANDONS = 0.08;
const LOST_ANSWERS = 0.03;
/** Backoff after a refused connection. */
const REFUSED_PAUSE_MS = 30;

/** Drives the lock clients, including retries, disconnects and lost answers, and records their history. */
export class Workload {
  readonly ends = new Map<string, number>();
  readonly history = new ClientHistory();
  private readonly records: ClientRecord[] = [];
  private readonly clients: Client[] = [];
  private readonly attempts = new Set<Attempt>();
  private readonly left: { readonly node: SimNode; readonly process: SimProcess; readonly sequence: number }[] = [];
  private reads = 0;
  private asksToRead = 0;
  private stopped = false;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
  ) {
    for (let i = 1; i <= world.profile.clients; i++) {
      const client = new Client(i, world.profile.locks, random);
      this.clients.push(client);
      this.think(client);
    }
  }

  /** Number of requests in flight. */
  get pending(): number {
    return this.attempts.size + this.reads;
  }

  /** All records in order of completion. Requests still in flight get an unknown outcome. */
  recorded(): ClientRecord[] {
    return [...this.records, ...[...this.attempts].map((attempt) => this.recordOf(attempt, { type: "cut" }))];
  }

  /** Checks that abandoned requests were cancelled, unless their ingress process has died (rule L7). */
  checkLeft(isCleared: (operation: number) => boolean): void {
    for (const { node, process, sequence } of this.left) {
      if (node.process !== process) continue;
      const cleared = isCleared(operationKey(process.host.ingress.identity, sequence));
      check(cleared, "L7 abandoned requests are cancelled", () => {
        return `operation ${process.host.ingress.identity}:${sequence} of ${node.name} has not been cancelled`;
      });
    }
  }

  /** Stops sending new requests. */
  stop(): void {
    this.stopped = true;
  }

  /** Ends the node's requests in flight with an unknown outcome. */
  nodeCrashed(node: SimNode): void {
    for (const attempt of this.attempts) {
      if (attempt.node !== node) continue;
      this.unknown(attempt);
      this.end(attempt, "connection lost", { type: "cut" }, true);
    }
  }

  private think(client: Client): void {
    const thinkMs = -Math.log(1 - this.random.next()) * this.world.profile.thinkMs;
    this.world.scheduler.after(thinkMs, 0, () => this.act(client));
  }

  private act(client: Client): void {
    if (this.stopped) return;
    const node = this.random.chance(0.7) ? this.home(client) : this.random.pick(this.nodes);
    if (this.random.chance(this.world.profile.reads)) {
      this.read(client, node);
      return;
    }
    const command = client.next(node.name);
    const idempotencyKey = this.random.chance(0.4) ? `key-${client.id}-${client.requests}` : undefined;
    const asked = this.history.invoke(command, this.world.scheduler.nowMs);
    this.attempt(client, node, asked, idempotencyKey, this.world.checks.clients.invoke(command));
  }

  private home(client: Client): SimNode {
    return this.nodes[client.id % this.nodes.length] as SimNode;
  }

  private attempt(
    client: Client,
    node: SimNode,
    asked: Asked,
    idempotencyKey: string | undefined,
    invocation: Invocation,
  ): void {
    const { command } = asked;
    const askedMs = this.world.scheduler.nowMs;
    const known = { client, command, idempotencyKey, invocation, asked, askedMs, node };
    const attempt: Attempt = { ...known, process: undefined, sequence: 0 };
    if (node.process === undefined) {
      this.count("connection refused");
      this.records.push(this.recordOf(attempt, { type: "refused" }));
      this.world.scheduler.after(REFUSED_PAUSE_MS, 0, () => this.act(client));
      return;
    }
    this.attempts.add(attempt);
    this.world.trace.add(node.id, `client ${client.id} sends`, command);
    node.later(0, () => this.submit(attempt));
  }

  private submit(attempt: Attempt): void {
    const { process } = attempt.node;
    if (process === undefined || !this.attempts.has(attempt)) return;
    attempt.process = process;
    const { ingress } = process.host;
    const { command, idempotencyKey } = attempt;
    const options = operationOptions(command, idempotencyKey, process.locks.isRenewal(command, idempotencyKey));
    attempt.sequence =
      ingress.submit(command, process.engine.nowMs(), options, (end) => {
        if (!this.attempts.has(attempt)) return;
        if ("result" in end) this.answered(attempt, end.result);
        else this.failed(attempt, end.failure);
      }) ?? 0;
    process.engine.wake();
    if (isAcquire(command) && this.random.chance(ABANDONS)) this.abandonLater(attempt, command.waitMs);
  }

  private abandonLater(attempt: Attempt, waitMs: number): void {
    attempt.node.later(this.random.next() * waitMs, () => {
      if (!this.attempts.has(attempt) || attempt.process === undefined) return;
      attempt.process.host.ingress.abandon(attempt.sequence, attempt.process.engine.nowMs());
      attempt.process.engine.wake();
      this.unknown(attempt);
      this.leave(attempt);
      this.end(attempt, "abandoned", { type: "gone" }, true);
    });
  }

  private answered(attempt: Attempt, result: ControlResult): void {
    const { client, command, process, node, invocation } = attempt;
    if (process === undefined) return;
    if (isAcquire(command) && result.type !== "error" && this.random.chance(LOST_ANSWERS)) {
      process.host.ingress.undelivered(attempt.sequence, process.engine.nowMs());
      this.unknown(attempt);
      this.leave(attempt);
      this.end(attempt, "answer lost", { type: "gone" }, true);
      return;
    }
    attempt.asked.answer = { result, atMs: this.world.scheduler.nowMs };
    this.world.checks.clients.answered(
      operationKey(process.host.ingress.identity, attempt.sequence),
      command,
      result,
      invocation,
    );
    client.learn(command, result, node.name);
    this.world.trace.add(node.id, `client ${client.id} receives`, result);
    this.end(attempt, result.type === "error" ? result.code : result.type, { type: "answered", result }, false);
  }

  private failed(attempt: Attempt, failure: OperationFailure): void {
    if (failure === "outcome_unknown") {
      this.unknown(attempt);
      if (isAcquire(attempt.command)) this.leave(attempt);
    } else this.refused(attempt);
    this.end(attempt, failure, { type: "failed", failure }, true);
  }

  /** A definitely refused operation must never execute, even if copies are still in flight (rule Q2). */
  private refused({ process, sequence }: Attempt): void {
    if (process === undefined || sequence === 0) return;
    this.world.checks.clients.refused(operationKey(process.host.ingress.identity, sequence));
  }

  /** Records a request that the node knows to be abandoned. */
  private leave({ node, process, sequence }: Attempt): void {
    if (process !== undefined) this.left.push({ node, process, sequence });
  }

  private unknown({ asked, askedMs }: Attempt): void {
    asked.unknownMs.push(askedMs);
  }

  private end(attempt: Attempt, how: string, end: AttemptResult, retry: boolean): void {
    this.attempts.delete(attempt);
    this.records.push(this.recordOf(attempt, end));
    this.count(how);
    const { client, asked, idempotencyKey, invocation } = attempt;
    if (!this.stopped && retry && idempotencyKey !== undefined && this.random.chance(RETRIES)) {
      const node = this.random.pick(this.nodes);
      this.world.scheduler.after(this.random.next() * 50, 0, () => {
        if (!this.stopped) this.attempt(client, node, asked, idempotencyKey, invocation);
      });
    } else this.think(client);
  }

  private recordOf(
    { client: { id: client }, node: { name: node }, command, idempotencyKey, askedMs: fromMs }: Attempt,
    end: AttemptResult,
  ): AttemptRecord {
    const { nowMs: toMs } = this.world.scheduler;
    return { type: "attempt", client, node, command, idempotencyKey, fromMs, toMs, end };
  }

  private read(client: Client, node: SimNode): void {
    const { checks } = this.world;
    const invocation = checks.clients.invoke();
    const { nowMs: askedMs } = this.world.scheduler;
    // Round-robin, so the choice of object consumes no random number.
    const number = this.asksToRead++ % (this.world.profile.locks + semaphores.length);
    const name = semaphores[number] ?? `lock-${number - semaphores.length}`;
    this.reads++;
    let open = true;
    const close = (): void => {
      if (!open) return;
      open = false;
      this.reads--;
      this.think(client);
    };
    const { process } = node;
    if (process === undefined) {
      close();
      return;
    }
    // The client's timeout, in case the node dies.
    this.world.scheduler.after(8_000, 0, close);
    node.later(0, () => {
      this.query(process, name, (index, view) => {
        if (open && index !== undefined) {
          checks.clients.read(index, process.locks.appliedIndex, invocation);
          const { nowMs: toMs } = this.world.scheduler;
          this.history.read(view, askedMs, toMs);
          const { appliedIndex, leaseTimeMs } = process.locks;
          const asked = { client: client.id, node: node.name, fromMs: askedMs, toMs };
          this.records.push({ type: "read", view, index: appliedIndex, leaseTimeMs, ...asked });
        }
        this.count(index === undefined ? "read failed" : "read");
        close();
      });
      process.engine.wake();
    });
  }

  /** A linearizable read: waits for the read barrier, then reads the local state. */
  private query({ host, engine, locks }: SimProcess, name: string, told: Told): void {
    host.readBarrier(engine.nowMs(), (index) => told(index, viewOf(locks, name)));
  }

  private count(end: string): void {
    this.ends.set(end, (this.ends.get(end) ?? 0) + 1);
  }
}

export function viewOf(locks: ControlMachine, name: string): LockView | SemaphoreView {
  return semaphores.some((semaphore) => semaphore === name) ? locks.locks.semaphore(name) : locks.locks.view(name);
}
