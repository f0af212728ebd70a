import { Prng } from "../../../src/core/kernel/prng.ts";
import { newBody } from "../../torture/bodies.ts";
import type { Fields, OperationRecord } from "../../torture/history.ts";
import { type Changes, operation } from "./records.ts";

const QUEUE = "q";
const confirmed = { queue: QUEUE, node: "node1", durability: "majority_disk" };

/** Publish options. */
export interface Said {
  /** All durations are in seconds. */
  readonly delay?: number;
  readonly expires?: number;
  readonly priority?: number;
  readonly group?: string;
  readonly dedupe_id?: string;
}

/** A delivered message. */
export interface Given extends Pick<Said, "group" | "priority"> {
  readonly name: string;
  readonly attempt?: number;
  readonly id?: string;
  readonly data?: unknown;
}

/** A deterministic body. */
export function bodyOf(name: string, queue: string = QUEUE) {
  return newBody(queue, name, new Prng(1));
}

export function publish(atMs: number, name: string, said: Said = {}, changes: Changes = {}): OperationRecord {
  const output = { status: "produced", ...confirmed, id: `1-${name}`, duplicate: false };
  return operation("queues.publish", atMs, { queue: QUEUE, data: bodyOf(name), ...said }, output, changes);
}

export function publishBatch(atMs: number, names: readonly string[], said: Said = {}, changes: Changes = {}) {
  const messages = names.map((name) => ({ data: bodyOf(name), ...said }));
  const output = { status: "produced", ...confirmed, ids: names.map((name) => `1-${name}`), duplicates: [] };
  return operation("queues.publishBatch", atMs, { queue: QUEUE, messages }, output, changes);
}

/** A receive with a visibility timeout of 10 s. A plain name means the first attempt. */
export function receive(atMs: number, given: string | Given, changes: Changes = {}): OperationRecord {
  const { name, attempt = 1, id, group, priority = 0, data } = typeof given === "string" ? { name: given } : given;
  const message = {
    id: id ?? `1-${name}`,
    attempt,
    ack_token: `${name}#${attempt}`,
    data: data ?? bodyOf(name),
    priority,
    ...(group !== undefined && { group }),
    published_at_ms: 1,
    visibility_ms: 10_000,
  };
  const output = { status: "consumed", ...confirmed, messages: [message] };
  return operation("queues.receiveBatch", atMs, { queue: QUEUE, max: 1, visibility: 10 }, output, changes);
}

/** @param receipt `NAME#ATTEMPT`, as {@link receive} returns it */
export function ack(atMs: number, receipt: string, changes: Changes = {}): OperationRecord {
  return operation("queues.ack", atMs, { ack_token: receipt }, { status: "acknowledged", ...confirmed }, changes);
}

export function ackAll(atMs: number, results: Readonly<Record<string, string>>): OperationRecord {
  const { queue: _queue, ...output } = { ...confirmed, status: "partial", results: Object.values(results) };
  return operation("queues.ack", atMs, { ack_tokens: Object.keys(results) }, output);
}

export function nack(
  atMs: number,
  receipt: string,
  delay?: number,
  status = "returned",
  reason?: string,
): OperationRecord {
  const input = { ack_token: receipt, ...(delay !== undefined && { delay }), ...(reason !== undefined && { reason }) };
  return operation("queues.nack", atMs, input, { status, ...confirmed });
}

export function extend(atMs: number, receipt: string, visibility: number, changes: Changes = {}): OperationRecord {
  const output = { status: "extended", ...confirmed };
  return operation("queues.extend", atMs, { ack_token: receipt, visibility }, output, changes);
}

export function drop(atMs: number, name: string, changes: Changes = {}): OperationRecord {
  const output = { status: "dropped", ...confirmed, id: `1-${name}` };
  return operation("queues.drop", atMs, { queue: QUEUE, id: `1-${name}` }, output, changes);
}

const none = { paused: false, ready: 0, delayed: 0, in_flight: 0, dead: 0, bytes: 0, receivers: 0 };
const never = { duplicates: 0, delivered: 0, nacked: 0, timed_out: 0, returned: 0, dead_lettered: 0, redriven: 0 };

/** The statistics of an empty queue, overridden by `figures`. */
export function statistics(atMs: number, figures: Fields, node: string = "node1"): OperationRecord {
  const counts = { ...none, oldest_ready_ms: null, published: 0, acked: 0, purged: 0, ...never, ...figures };
  return operation("queues.stats", atMs, { queue: QUEUE }, { ...confirmed, ...counts, node }, { node });
}

export function deadLetters(atMs: number, names: readonly string[], letter: Fields = {}, node: string = "node1") {
  const messages = names.map((name) => ({
    id: `1-${name}`,
    data: bodyOf(name),
    attempt: 4,
    failures: 4,
    priority: 0,
    published_at_ms: 1,
    due_in_ms: 0,
    dead_reason: "deliveries",
    ...letter,
  }));
  const output = { ...confirmed, node, state: "dead", messages };
  return operation("queues.dead", atMs, { queue: QUEUE }, output, { node });
}

/** Sets `max_deliveries` to 4. */
export function configure(atMs: number): OperationRecord {
  const times = { visibility_ms: 1, backoff_ms: 1, max_backoff_ms: 1, dedupe_window_ms: 1, expires_ms: 0 };
  const counts = { max_deliveries: 4, max_in_flight: 0, rate_limit: 0, rate_interval_ms: 1_000 };
  const output = { ...confirmed, ...times, ...counts };
  return operation("queues.configure", atMs, { queue: QUEUE, max_deliveries: 4 }, output);
}
