import { ApiError } from "../../../../api/errors.ts";
import { memberMemoryShort } from "../../../admission.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { GroupHost } from "../../../engine/consensus/group-host.ts";
import { operationOptions } from "../../../engine/consensus/control-protocol.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { MembershipChange, MembershipResult } from "../../../engine/consensus/membership-change.ts";
import type { TransferResult } from "../../../engine/consensus/transfers.ts";
import type { ControlMachine } from "../../../../core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../../core/control/types.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import {
  type ControlGroup,
  GroupError,
  type Leadership,
  type MemberStatus,
  type NodeStatus,
  type ObserveOptions,
  type SubmitOptions,
} from "./control-group.ts";
import { LockQuota } from "./lock-quota.ts";
import { GroupClient } from "./group-client.ts";
import { type NodeClock, systemClock } from "../../../io/clocks.ts";
import { Observers } from "./observers.ts";
import { stoppedError } from "./stopped-group.ts";

const UNKNOWN_HOLDERS = "Consume messages, release locks, or give the node more memory.";

interface WaitingKeepalive {
  readonly resolve: (expiresInMs: number | undefined) => void;
  readonly reject: (error: unknown) => void;
}

/** Implements {@link ControlGroup} on the engine. It adds keepalive batching and lock observers to a `GroupClient`. */
export class EngineControlGroup implements ControlGroup {
  private readonly client: GroupClient<ControlCommand, ControlResult>;
  private keepalives = new Map<string, WaitingKeepalive[]>();
  private readonly observers: Observers;
  private readonly lockQuota = new LockQuota();

  constructor(
    readonly nodeId: string,
    private readonly engine: Engine,
    private readonly host: GroupHost<ControlCommand, ControlResult>,
    readonly state: ControlMachine,
    readonly status: () => NodeStatus,
    private readonly clock: NodeClock = systemClock,
  ) {
    this.observers = new Observers(state.locks, clock);
    this.client = new GroupClient(engine, host.group, {
      optionsOf: (command, key) => operationOptions(command, key, state.isRenewal(command, key)),
      stoppedError: () => {
        const { stopped } = this.status();
        return stopped === undefined ? undefined : stoppedError(stopped);
      },
    });
  }

  leadership(): Leadership {
    const { leader, term } = this.host.raft;
    return { leader: this.nodeIdOf(leader), term };
  }

  leaseTimeMs(): number {
    // An entry carries the lease time of its proposal, which may be ahead of the last confirmed heartbeat round.
    return Math.max(this.host.raft.leaseTime.nowMs, this.state.leaseTimeMs);
  }

  /** The number of requests waiting for the engine. */
  get pendingCount(): number {
    return this.client.pendingCount;
  }

  /** The number of requests waiting for a lock to change. */
  get observerCount(): number {
    return this.observers.count;
  }

  nodeIdOf(replica: ReplicaId): string | undefined {
    return this.host.followMembers().replicas.get(replica)?.nodeId;
  }

  /** Call when the group stops applying entries. Wakes the observers, since no lock will change again. */
  stopped(): void {
    this.observers.close();
  }

  /** Call when a turn of the engine throws. An entry may be half applied, so the state must not be read again. */
  break(): void {
    this.client.close();
    this.observers.break();
  }

  /** Rejects new requests and lets pending ones finish. Observers get the current state. */
  close(): void {
    this.client.close();
    this.observers.close();
  }

  admit(): void {
    const refusal = this.refusalOfNewData();
    if (refusal !== undefined) throw refusal;
  }

  submit(command: ControlCommand, options: SubmitOptions = {}): Promise<ControlResult> {
    if (!("principal" in command)) return this.client.submit(command, options);
    const { overload } = options;
    const refusal = overload !== undefined ? new GroupError("limit", overload) : this.refusalOfNewLocks();
    const isRefused = refusal !== undefined && !this.state.isRenewal(command, options.idempotencyKey);
    const submitted = isRefused ? Promise.reject(refusal) : this.client.submit(command, options);
    return submitted.catch((error: unknown) => this.submitRenewal(command, options, error));
  }

  keepalive(session: string): Promise<number | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
    // The first keepalive of a turn schedules the send for the whole batch.
    if (this.keepalives.size === 0) this.clock.defer(() => this.sendKeepalives());
    const waiting = this.keepalives.get(session);
    if (waiting === undefined) this.keepalives.set(session, [{ resolve, reject }]);
    else waiting.push({ resolve, reject });
    return promise;
  }

  readBarrier(): Promise<number> {
    return this.client.readBarrier();
  }

  observe(lock: string, options: ObserveOptions): Promise<void> {
    return this.observers.wait(lock, options);
  }

  transferLeadership(to: MemberStatus | undefined): Promise<TransferResult> {
    return this.client.request((resolve) =>
      this.host.transferLeadership(to?.replica ?? 0, this.engine.nowMs(), resolve),
    );
  }

  changeMembers(change: MembershipChange): Promise<MembershipResult> {
    return this.client.request((resolve) => this.host.changeMembers(change, this.engine.nowMs(), resolve));
  }

  refusalOfNewData(): ApiError | undefined {
    return this.memoryRefusal() ?? this.diskRefusal();
  }

  /**
   * Tells the lock quota whether memory or disk space is short. Call it regularly, so that the quota notices when a
   * shortage ends.
   */
  followShortage(): void {
    this.lockQuota.follow(this.isShort, this.state.records);
  }

  private get isShort(): boolean {
    return !this.engine.memory.allHaveRoom || this.engine.disk.isAnyRefusing;
  }

  /** During a shortage of memory or disk space, new locks are still allowed within the {@link LockQuota}. */
  private refusalOfNewLocks(): ApiError | undefined {
    if (!this.isShort) return undefined;
    const { state, engine, lockQuota } = this;
    const hasQuota = !engine.disk.isAnySpent && lockQuota.hasRoom(state.records);
    return hasQuota ? undefined : this.refusalOfNewData();
  }

  /** The error for new work while a member is short of memory. Its code is `limit`, which clients retry. */
  private memoryRefusal(): ApiError | undefined {
    const reports = this.engine.memory;
    if (reports.allHaveRoom) return undefined;
    const short = reports.shortReplicas.filter((replica) => this.nodeIdOf(replica) !== undefined);
    if (short.length === 0) return undefined;
    const nodes = short.flatMap((replica) => this.nodeIdOf(replica) ?? []);
    const holders = short.map((replica) => reports.holdersOf(replica)).find((text) => text !== "") ?? UNKNOWN_HOLDERS;
    return new ApiError("limit", memberMemoryShort(nodes, holders));
  }

  /** The error for new data while a member's disk has only its reserve left (rule D12). */
  private diskRefusal(): ApiError | undefined {
    const disks = this.engine.disk;
    if (!disks.isAnyRefusing) return undefined;
    const nodes = disks.refusingReplicas.flatMap((replica) => this.nodeIdOf(replica) ?? []).toSorted();
    const remedy =
      "consume or purge messages and jobs, or free space there. `mufakat status` says how much, and what holds it";
    return new ApiError("disk_full", {
      message: `The disk is full on ${nodes.join(", ")}: ${remedy}. The request had no effect.`,
      details: { nodes },
    });
  }

  /**
   * Retries an acquire that was rejected for load, memory or disk space, if a read barrier shows that it is a renewal.
   * The original grant may have gone through another node, and may not have been applied here yet.
   */
  private async submitRenewal(
    command: ControlCommand,
    options: SubmitOptions,
    refusal: unknown,
  ): Promise<ControlResult> {
    const isForRoom =
      (refusal instanceof GroupError || refusal instanceof ApiError) &&
      (refusal.code === "limit" || refusal.code === "disk_full");
    const { idempotencyKey } = options;
    // A node that cannot write cannot catch up, so the barrier would only time out.
    if (!isForRoom || this.engine.disk.state === "exhausted") throw refusal;
    await this.client.readBarrier().catch(() => undefined);
    if (!this.state.isRenewal(command, idempotencyKey)) throw refusal;
    return this.client.submit(command, options);
  }

  private sendKeepalives(): void {
    const batch = [...this.keepalives];
    this.keepalives = new Map();
    for (let start = 0; start < batch.length; start += limits.maxKeepaliveSessions) {
      void this.sendKeepalive(batch.slice(start, start + limits.maxKeepaliveSessions));
    }
  }

  private async sendKeepalive(
    batch: readonly (readonly [session: string, waiting: WaitingKeepalive[]])[],
  ): Promise<void> {
    const sessions = batch.map(([session]) => session);
    try {
      const result = await this.submit({ type: "keepalive", sessions });
      const expiresInMs = result.type === "keptAlive" ? result.expiresInMs : [];
      batch.forEach(([, waiting], index) => waiting.forEach((one) => one.resolve(expiresInMs[index])));
    } catch (error) {
      for (const [, waiting] of batch) for (const one of waiting) one.reject(error);
    }
  }
}
