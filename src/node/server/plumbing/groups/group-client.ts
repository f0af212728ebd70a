import { ApiError } from "../../../../api/errors.ts";
import type { GroupHost } from "../../../engine/consensus/group-host.ts";
import type { OperationOptions, Settle } from "../../../engine/consensus/ingress.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import type { GroupId } from "../../../../core/raft/types.ts";
import { checkGroup } from "../../../admission.ts";
import { GroupError, type SubmitOptions } from "./control-group.ts";
import { CommandTimer } from "../telemetry/tracing/command-timer.ts";
import { asStep } from "../telemetry/tracing/trace.ts";

export interface GroupClientDependencies<Command> {
  /**
   * The options with which a command is submitted to the ingress, the part of the engine that proposes and retries it.
   */
  readonly optionsOf: (command: Command, idempotencyKey: string | undefined) => OperationOptions;
  /** The error to report if the group has stopped. */
  readonly stoppedError: () => ApiError | undefined;
}

/** A promise-based client for one Raft group. It applies admission limits, then submits to the group's ingress. */
export class GroupClient<Command, Result> {
  private pending = 0;
  private closed = false;

  constructor(
    private readonly engine: Engine,
    private readonly group: GroupId,
    private readonly deps: GroupClientDependencies<Command>,
  ) {}

  /** Looked up on every use, because the `GroupHost` is replaced when this node leaves the group. */
  get host(): GroupHost<Command, Result> {
    // The cast is safe: the creator of the client knows the group's types.
    return this.engine.group(this.group) as GroupHost<Command, Result>;
  }

  /** The number of requests waiting for the engine. */
  get pendingCount(): number {
    return this.pending;
  }

  /** Rejects new requests and lets pending ones finish. */
  close(): void {
    this.closed = true;
  }

  /**
   * Proposes a command through the leader and resolves with the result of the applied entry.
   *
   * @throws {GroupError}
   * @throws {ApiError} `group_stopped`
   */
  submit(command: Command, options: SubmitOptions = {}): Promise<Result> {
    const { idempotencyKey, signal, sender, onWaiting, onGranted } = options;
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const declared = this.deps.optionsOf(command, idempotencyKey);
    const ingressOptions = sender === undefined ? declared : { ...declared, sender };
    const { reserved = false } = ingressOptions;
    const refusal = this.refusal(signal, reserved) ?? this.noRoom(reserved);
    if (refusal !== undefined) {
      reject(refusal);
      return promise;
    }
    this.pending++;
    const { ingress } = this.host;
    const timer = new CommandTimer(this.engine.statistics.replicationMs, this.group, this.engine.nowMs());
    let sequence: number | undefined;
    const aborted = (): void => {
      this.pending--;
      if (sequence !== undefined) this.host.ingress.abandon(sequence, this.engine.nowMs());
      this.engine.wake();
      timer.failed("aborted");
      reject(new GroupError("aborted"));
    };
    const settle: Settle<Result> = (outcome) => {
      this.pending--;
      signal?.removeEventListener("abort", aborted);
      if ("result" in outcome) timer.succeeded(this.engine.nowMs());
      else timer.failed(outcome.failure);
      if ("result" in outcome && ingressOptions.cancellable === true) onGranted?.(() => this.revoke(ingress, sequence));
      if ("result" in outcome) resolve(outcome.result);
      else if (outcome.failure === "limit") reject(new GroupError("limit", outcome.refusal));
      else
        reject((outcome.failure === "no_leader" ? this.stoppedError() : undefined) ?? new GroupError(outcome.failure));
    };
    const queued = (): void => {
      timer.waiting(this.engine.nowMs());
      onWaiting?.();
    };
    sequence = ingress.submit(command, timer.startMs, ingressOptions, settle, queued, timer.onProposed);
    if (sequence !== undefined) signal?.addEventListener("abort", aborted, { once: true });
    this.engine.wake();
    return promise;
  }

  /**
   * Resolves when this node's state covers everything acknowledged before the call (rule R4), with the applied index.
   *
   * @throws {GroupError} `no_leader`
   */
  readBarrier(): Promise<number> {
    const passed = this.request<number>((resolve, reject) => {
      this.host.readBarrier(this.engine.nowMs(), (index) => {
        if (index === undefined) reject(this.stoppedError() ?? this.noRoom(false) ?? new GroupError("no_leader"));
        else resolve(index);
      });
    });
    return asStep("raft.read", passed, this.group);
  }

  /**
   * Queries a remote replica when this node has none: see `StateMachine.answer`.
   *
   * @throws {GroupError} `no_leader`
   */
  query(query: Uint8Array): Promise<Uint8Array> {
    const answered = this.request<Uint8Array>((resolve, reject) => {
      this.host.query(query, this.engine.nowMs(), (answer) => {
        if (answer === undefined) reject(new GroupError("no_leader"));
        else resolve(answer);
      });
    });
    return asStep("raft.read", answered, this.group);
  }

  /**
   * Wraps a one-shot engine callback in a promise and counts it as pending.
   *
   * @throws {GroupError} immediately if the group accepts no requests
   */
  request<Value>(start: (resolve: (value: Value) => void, reject: (error: unknown) => void) => void): Promise<Value> {
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    const refusal = this.refusal(undefined, true);
    if (refusal !== undefined) {
      reject(refusal);
      return promise;
    }
    this.pending++;
    start(
      (value) => {
        this.pending--;
        resolve(value);
      },
      (error) => {
        this.pending--;
        reject(error);
      },
    );
    this.engine.wake();
    return promise;
  }

  private revoke(ingress: GroupHost<Command, Result>["ingress"], sequence: number | undefined): void {
    if (sequence !== undefined) ingress.undelivered(sequence, this.engine.nowMs());
    this.engine.wake();
  }

  private stoppedError(): ApiError | undefined {
    return this.host.stopped === undefined ? undefined : this.deps.stoppedError();
  }

  private refusal(signal: CancelSignal | undefined, reserved: boolean): GroupError | ApiError | undefined {
    if (this.closed) return new GroupError("no_leader");
    if (this.host.stopped !== undefined) return this.stoppedError();
    if (signal?.aborted === true) return new GroupError("aborted");
    // Fail at once if the shard has lost its majority for good. Otherwise every request would wait for a leader that
    // cannot be elected, and one such shard would block the listing of all queues.
    if (this.engine.shards.remnantsOf(this.group) !== undefined) return lostShard(this.group);
    const refusal = checkGroup(this.pending, reserved ? "reserved" : "ordinary");
    return refusal && new GroupError("limit", refusal);
  }

  /**
   * A node that cannot write applies no entries and so never sees an outcome. Releases and keepalives are forwarded
   * anyway, because their effect matters more than their reply.
   */
  private noRoom(reserved: boolean): GroupError | undefined {
    return !reserved && this.engine.disk.state === "exhausted" ? new GroupError("disk_full") : undefined;
  }
}

/** The error for a request to a shard that can no longer elect a leader. */
export function lostShard(shard: GroupId): ApiError {
  const remedy = `Run \`mufakat cluster recover ${shard}\` to see the remaining replicas`;
  const message = `Queue shard ${shard} has lost the majority of its replicas. The request had no effect. ${remedy}.`;
  return new ApiError("no_leader", { message, details: { shard } });
}
