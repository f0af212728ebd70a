import { ApiError } from "../../../src/api/errors.ts";
import { refusalError } from "../../../src/library/client/errors.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import type { Attempt, Link, LinkEvents } from "../../../src/library/client/transport.ts";
import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { encodeCommand } from "../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../src/core/control/types.ts";
import type { ControlGroup } from "../../../src/node/server/plumbing/groups/control-group.ts";
import { lockOperations } from "../../../src/node/server/features/locks/operations.ts";
import type { Timeline } from "./timeline.ts";

export const NODES = ["http://node1", "http://node2", "http://node3"];

/** Three simulated nodes in front of the real schemas, handlers and `ControlMachine`. */
export class World {
  machine = new ControlMachine();
  /** The names of the client's requests. */
  readonly sent: string[] = [];
  /** The travel time of a message. `Infinity` loses it. */
  delayMs: (url: string, message: string) => number = () => 1;
  private readonly handlers = new Map<string, (input: unknown) => Promise<unknown>>();
  private readonly waiting = new Map<number, (result: ControlResult) => void>();
  private readonly links = new Set<LinkEvents>();
  private generation = 0;
  private offsetMs = 0;
  private index = 0;
  private sequence = 0;
  private stopTimer = (): void => {};

  constructor(
    readonly time: Timeline,
    private readonly rate = 1,
  ) {
    const group = { submit: (command: ControlCommand) => this.submit(command), leadership: () => ({ term: 1 }) };
    lockOperations(
      ({ name, input }, handler) => void this.handlers.set(name, (given) => handler(input.parse(given), {})),
      group as unknown as ControlGroup,
    );
    this.handlers.set("node.health", async () => ({}));
    this.start();
  }

  connect(): Cluster {
    const transport = (url: string, events: LinkEvents) =>
      new Promise<Link>((resolve) => {
        this.links.add(events);
        const view = { cluster_id: `simulated-${this.generation}`, node_id: url, members: [], groups: [] };
        this.reply(url, () => resolve({ view, send: (attempt) => this.send(url, attempt), close() {} }));
      });
    return connect(NODES, { transport, clock: this.time, onClusterReplaced() {} });
  }

  /** Runs an operation for another process, without delay. */
  execute(name: string, input: unknown): Promise<unknown> {
    return this.handlers.get(name)!(input);
  }

  jump(forwardMs: number): void {
    this.offsetMs += forwardMs;
    this.apply("time");
  }

  /** Puts an empty cluster at the same addresses. */
  replace(): void {
    this.generation++;
    this.machine = new ControlMachine();
    this.index = this.sequence = 0;
    this.waiting.clear();
    this.start();
    for (const events of this.links) events.onBroken("it has stopped");
    this.links.clear();
  }

  private start(): void {
    void this.submit({ type: "registerIngress", node: "node1" });
    this.apply("feature", encodeFeatureLevel(FEATURE_LEVEL));
  }

  private send(url: string, { name, input, resolve, reject }: Attempt): () => void {
    this.sent.push(name);
    const arrivalMs = this.time.nowMs + this.delayMs(url, name);
    if (arrivalMs === Infinity) return () => {};
    let sequence = 0;
    this.time.outside(arrivalMs - this.time.nowMs, () => {
      if (name.includes("acquire")) sequence = this.sequence + 1;
      void this.execute(name, input).then(
        (output) => this.reply(url, () => resolve(output)),
        (error: unknown) => {
          if (!(error instanceof ApiError)) throw error;
          this.reply(url, () => reject(refusalError(url, error.status, error.body().error)));
        },
      );
    });
    return () => {
      const delayMs = Math.max(arrivalMs - this.time.nowMs + 1, this.delayMs(url, "cancel"));
      if (delayMs === Infinity) return;
      this.time.outside(delayMs, () => {
        if (this.waiting.has(sequence)) void this.submit({ type: "cancel", ingress: 1, sequence });
      });
    };
  }

  private reply(url: string, deliver: () => void): void {
    const delayMs = this.delayMs(url, "reply");
    if (delayMs < Infinity) this.time.inClient(delayMs, deliver);
  }

  private submit(command: ControlCommand): Promise<ControlResult> {
    return new Promise((resolve) => {
      const sequence = ++this.sequence;
      this.waiting.set(sequence, resolve);
      const floor = Math.min(...this.waiting.keys());
      this.apply("command", encodeCommand({ ingress: 1, sequence, floor, idempotencyKey: undefined, command }));
    });
  }

  private apply(kind: "command" | "time" | "feature", payload: Uint8Array = new Uint8Array(0)): void {
    const leaseTimeMs = Math.floor(this.time.nowMs * this.rate + this.offsetMs);
    this.machine.apply({ index: ++this.index, kind, leaseTimeMs, payload }, ({ sequence, result }) => {
      if (result === undefined) return;
      this.waiting.get(sequence)?.(result);
      this.waiting.delete(sequence);
    });
    this.stopTimer();
    const deadlineMs = this.machine.nextDeadlineMs();
    if (deadlineMs === undefined) return;
    this.stopTimer = this.time.outside(Math.max(1, (deadlineMs - leaseTimeMs) / this.rate), () => this.apply("time"));
  }
}
