import type { EventsRecord, HistoryRecord, ListenerRecord, TopicRecord } from "../../history.ts";
import { shortestLeases } from "../../lease-bounds.ts";
import type { Violation } from "../violation.ts";

export interface PublishedEvent {
  readonly number: number;
  readonly key: string;
  readonly call: EventsRecord;
}

export interface PlacedEvent extends PublishedEvent {
  readonly position: number;
  /** The record that shows the position. */
  readonly proof: number;
}

export function violated(rule: string, what: string, ...records: readonly number[]): Violation {
  return { rule, what, records: [...new Set(records)].sort((a, b) => a - b) };
}

/** The product has the same function. A copy of its own lets the checks notice a fault in that one. */
export function matches(filters: readonly string[], key: string): boolean {
  return filters.some((filter) => filter === key || (filter.at(-1) === "*" && key.startsWith(filter.slice(0, -1))));
}

/** What the publishers' replies and the listeners' events together show of one topic. */
export class TopicLog {
  readonly topic: string;
  readonly calls: readonly EventsRecord[];
  readonly steps: readonly ListenerRecord[];
  /** By number, whatever the outcome of the call. */
  readonly events = new Map<number, PublishedEvent>();
  /** Each position at which an event was seen. One event places its whole batch, because a publish is atomic. */
  readonly placed: readonly PlacedEvent[];
  private readonly retentionUs: number;
  private readonly maxBytes: number;

  constructor({ topic, retention_us, max_bytes }: TopicRecord, records: readonly HistoryRecord[]) {
    this.topic = topic;
    this.retentionUs = (shortestLeases(records)?.(retention_us / 1e6) ?? retention_us / 1e6) * 1e6;
    this.maxBytes = max_bytes;
    this.calls = records.flatMap((record) => (record.type === "events" && record.topic === topic ? record : []));
    this.steps = records.flatMap((record) => (record.type === "listener" && record.topic === topic ? record : []));
    const placed = new Map<string, PlacedEvent[]>();
    const place = (call: EventsRecord, first: number, proof: number): void => {
      const id = `${call.n} ${first}`;
      if (placed.has(id)) return;
      const batch = call.keys.map((key, at) => ({ number: call.number + at, key, call, position: first + at, proof }));
      placed.set(id, batch);
    };
    for (const call of this.calls) {
      for (const [at, key] of call.keys.entries())
        this.events.set(call.number + at, { number: call.number + at, key, call });
      if (call.position !== undefined) place(call, call.position, call.n);
    }
    for (const { n, number = 0, position } of this.steps) {
      const call = this.events.get(number)?.call;
      if (call !== undefined) place(call, position - (number - call.number), n);
    }
    this.placed = [...placed.values()].flat().sort((a, b) => a.position - b.position);
  }

  /** Whether the retention or the size limit may have dropped an event behind the position by that time. */
  mayHaveDropped(after: number, atUs: number): boolean {
    const earlier = this.placed.filter(({ position }) => position <= after);
    const passed = new Set(
      earlier.flatMap(({ number, call }) => (number === call.number + call.keys.length - 1 ? call : [])),
    );
    const later = this.calls.filter((call) => call.outcome !== "error" && call.from_us < atUs && !passed.has(call));
    if (later.reduce((sum, { bytes }) => sum + bytes, 0) > this.maxBytes) return true;
    // A call with an unknown outcome may be old, but its events are no older than those before them.
    const isOld = ({ from_us }: EventsRecord): boolean => from_us + this.retentionUs <= atUs;
    return later.some(isOld) && earlier.every(({ call }) => isOld(call));
  }
}
