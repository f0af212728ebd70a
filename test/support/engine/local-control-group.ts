import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { encodeCommand } from "../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../src/core/control/types.ts";
import {
  type ControlGroup,
  GroupError,
  type Leadership,
  type NodeStatus,
  type ObserveOptions,
  type SubmitOptions,
} from "../../../src/node/server/plumbing/groups/control-group.ts";
import { Observers } from "../../../src/node/server/plumbing/groups/observers.ts";
import { ScriptedControlGroup } from "./scripted-control-group.ts";

const INGRESS = 1;

/** A single-node cluster without log or disk. It applies every command to the real state machine at once. */
export class LocalControlGroup implements ControlGroup {
  readonly nodeId = "node1";
  private readonly machine = new ControlMachine();
  readonly observers = new Observers(this.machine.locks);
  private readonly waiting = new Map<number, (result: ControlResult) => void>();
  private readonly startMs = performance.now();
  private index = 0;
  private sequence = 0;
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor() {
    void this.submit({ type: "registerIngress", node: this.nodeId });
    this.apply("feature", encodeFeatureLevel(FEATURE_LEVEL));
  }

  submit(command: ControlCommand, options: SubmitOptions = {}): Promise<ControlResult> {
    const sequence = ++this.sequence;
    const { promise, resolve, reject } = Promise.withResolvers<ControlResult>();
    this.waiting.set(sequence, resolve);
    options.signal?.addEventListener("abort", () => {
      if (!this.waiting.delete(sequence)) return;
      void this.submit({ type: "cancel", ingress: INGRESS, sequence });
      reject(new GroupError("aborted"));
    });
    const floor = Math.min(...this.waiting.keys());
    const envelope = { ingress: INGRESS, sequence, floor, idempotencyKey: options.idempotencyKey, command };
    this.apply("command", encodeCommand(envelope));
    return promise;
  }

  async keepalive(session: string): Promise<number | undefined> {
    const result = await this.submit({ type: "keepalive", sessions: [session] });
    return result.type === "keptAlive" ? result.expiresInMs[0] : undefined;
  }

  async transferLeadership(): Promise<"unreachable"> {
    return "unreachable";
  }

  async changeMembers(): Promise<{ type: "notLeader"; replica: number }> {
    return { type: "notLeader", replica: 0 };
  }

  observe(lock: string, options: ObserveOptions): Promise<void> {
    return this.observers.wait(lock, options);
  }

  async readBarrier(): Promise<number> {
    return this.machine.appliedIndex;
  }

  get state(): ControlMachine {
    return this.machine;
  }

  leadership(): Leadership {
    return this.status();
  }

  status(): NodeStatus {
    const { nodeStatus } = new ScriptedControlGroup();
    const indices = { lastIndex: this.index, commitIndex: this.index, appliedIndex: this.index };
    // A client that discovered the scripted addresses would fail over to whatever listens on the default ports.
    const members = nodeStatus.members.map((member) => ({ ...member, address: undefined }));
    const control = { ...nodeStatus, ...indices, members, role: "leader" as const, leader: this.nodeId };
    return { ...control, groups: [control], leaseTimeMs: this.nowMs() };
  }

  private apply(kind: "command" | "time" | "feature", payload: Uint8Array): void {
    const entry = { index: ++this.index, term: 1, kind, leaseTimeMs: this.nowMs(), payload };
    this.machine.apply(entry, ({ sequence, result }) => {
      if (result === undefined) return;
      this.waiting.get(sequence)?.(result);
      this.waiting.delete(sequence);
    });
    this.schedule();
  }

  private schedule(): void {
    clearTimeout(this.timer);
    const deadlineMs = this.machine.nextDeadlineMs();
    if (deadlineMs === undefined) return;
    this.timer = setTimeout(() => this.apply("time", new Uint8Array(0)), Math.max(1, deadlineMs - this.nowMs()));
    this.timer.unref();
  }

  leaseTimeMs(): number {
    return this.nowMs();
  }

  private nowMs(): number {
    return Math.floor(performance.now() - this.startMs);
  }
}
