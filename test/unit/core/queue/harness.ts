import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import type { MachineEntry, Outcome } from "../../../../src/core/machine/types.ts";
import { encodeCommand, type ShardCommand } from "../../../../src/core/shard/commands.ts";
import type { DeliveryId } from "../../../../src/core/queue/fields.ts";
import type { ShardResult } from "../../../../src/core/shard/results.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import type { Subscribe } from "../../../../src/core/queue/subscribe.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { ShardLimits } from "../../../../src/core/shard/state.ts";
import type { NewMessage, Settlement } from "../../../../src/core/queue/types.ts";

export type QueueOutcome = Outcome<ShardResult>;

const EMPTY = new Uint8Array(0);
const utf8 = new TextEncoder();
const text = new TextDecoder();

export const small: ShardLimits = { ...limits, maxHotMessages: 20, pageMessages: 4, pageBytes: 64 };

export function message(body: string, options: Partial<Omit<NewMessage, "body">> = {}): NewMessage {
  const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: undefined, expiresMs: 0 };
  return { ...plain, ...options, body: utf8.encode(body) };
}

/** By default, takes one message from the queue "q" without waiting. */
export function subscribing(fields: Partial<Subscribe> = {}): Subscribe {
  const receive = { max: 1, waitMs: 0, visibilityMs: undefined, nonce: 77 };
  return { type: "subscribe", queue: "q", subscription: 1, epoch: 1, acks: [], held: undefined, ...receive, ...fields };
}

export function bodyOf({ body }: { readonly body: Uint8Array }): string {
  return text.decode(body);
}

/** A queue machine with its log and one ingress. */
export class Harness {
  machine: ShardMachine;
  index = 0;
  nowMs = 1_000;
  sequence = 0;
  readonly ingress: number;
  /** The outcomes of all entries so far. */
  readonly outcomes: QueueOutcome[] = [];
  readonly log: MachineEntry[] = [];

  constructor(
    readonly bounds: ShardLimits = limits,
    ingress = 1,
    /** The group's feature level. */
    level = FEATURE_LEVEL,
  ) {
    this.machine = new ShardMachine(bounds);
    this.ingress = ingress;
    this.apply("feature", encodeFeatureLevel(level));
    this.ask({ type: "registerIngress", node: "node1" });
  }

  /** @returns the immediate result, or undefined if the operation waits */
  ask(command: ShardCommand, idempotencyKey?: string): ShardResult | undefined {
    const sequence = ++this.sequence;
    const outcomes = this.entry({ ingress: this.ingress, sequence, floor: 1, idempotencyKey, command });
    return outcomes.findLast((outcome) => outcome.sequence === sequence)?.result;
  }

  entry(envelope: Parameters<typeof encodeCommand>[0]): QueueOutcome[] {
    return this.apply("command", encodeCommand(envelope));
  }

  /** Advances lease time and applies a time entry. */
  pass(ms: number): QueueOutcome[] {
    this.nowMs += ms;
    return this.apply("time", EMPTY);
  }

  /** Raises the feature level. */
  raise(level: number): void {
    this.apply("feature", encodeFeatureLevel(level));
  }

  apply(kind: "command" | "time" | "noop" | "feature", payload: Uint8Array): QueueOutcome[] {
    const outcomes: QueueOutcome[] = [];
    this.index += 1;
    const entry = { index: this.index, kind, leaseTimeMs: this.nowMs, payload };
    this.log.push(entry);
    this.machine.apply(entry, (outcome) => {
      outcomes.push(outcome);
    });
    this.outcomes.push(...outcomes);
    return outcomes;
  }

  publish(queue: string, ...messages: (NewMessage | string)[]): number[] {
    const news = messages.map((each) => (typeof each === "string" ? message(each) : each));
    const result = this.ask({ type: "publish", queue, wallMs: 5_000 + this.index, messages: news });
    if (result?.type !== "published") throw new Error(JSON.stringify(result));
    return result.messages.map((each) => each.message);
  }

  receive(queue: string, options: { max?: number; waitMs?: number; visibilityMs?: number } = {}) {
    const { max = 1, waitMs = 0, visibilityMs } = options;
    const result = this.ask({ type: "receive", queue, max, waitMs, visibilityMs, nonce: 77 + this.index });
    if (result === undefined) return undefined;
    if (result.type !== "received") throw new Error(JSON.stringify(result));
    return result.messages;
  }

  /** Receives one message, which must be available. */
  take(queue: string, visibilityMs?: number): TakenMessage {
    const [taken] = this.receive(queue, visibilityMs === undefined ? {} : { visibilityMs }) ?? [];
    if (taken === undefined) throw new Error(`no message available in ${queue}`);
    return taken;
  }

  settle(queue: string, settlement: Settlement, ...receipts: readonly DeliveryId[]): readonly string[] {
    const ids = receipts.map(({ message: number, attempt, nonce }) => ({ message: number, attempt, nonce }));
    const result = this.ask({ type: "settle", queue, receipts: ids, settlement });
    if (result?.type !== "settled") throw new Error(JSON.stringify(result));
    return result.ends;
  }

  ack(queue: string, ...receipts: readonly DeliveryId[]): readonly string[] {
    return this.settle(queue, { type: "ack" }, ...receipts);
  }

  nack(queue: string, receipt: DeliveryId, delayMs?: number): string | undefined {
    return this.settle(queue, { type: "nack", delayMs }, receipt)[0];
  }

  bodies(queue: string, state: "ready" | "delayed" | "in_flight" | "dead"): string[] {
    return this.machine.queues.messages(queue, state, 0, 1_000).map(bodyOf);
  }

  /** A new machine restored from this one's snapshot. */
  restored(): ShardMachine {
    const copy = new ShardMachine(this.bounds);
    const restoration = copy.restore();
    restoration.take(bytesOf(this.machine));
    restoration.finish();
    return copy;
  }
}

export function bytesOf(machine: ShardMachine): Buffer {
  return Buffer.concat([...snapshotBytes(machine.snapshot())]);
}

export function snapshotOf(machine: ShardMachine): string {
  return bytesOf(machine).toString("base64");
}
