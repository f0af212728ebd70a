import type {
  FaultRecord,
  HistoryRecord,
  OutageRecord,
  PushRecord,
  RecoveryRecord,
  ShardRecord,
} from "../../history.ts";
import { clockSteps, nodeFaults, overlaps, type Span, widened } from "../spans.ts";
import type { Violation } from "../violation.ts";

/** The node's time limit began before the endpoint saw the request, so only an answer within this share is surely in time. */
export const SURE_SHARE = 0.75;
/** A shard needs about this long to replace a leader, and a verdict to be committed. */
const AFTERMATH_US = 3e6;
const SLOW_MISS_US = 10e6;

export interface PushedMessage {
  readonly number: number;
  readonly group: string | undefined;
  /** Undefined if the publish was not confirmed. */
  readonly published: PushRecord | undefined;
  /** In the order of their arrival. */
  readonly requests: readonly PushRecord[];
  readonly dead: PushRecord | undefined;
}

/** What a history says about one queue with a push. */
export class PushedQueue {
  /** In the order of their arrival. */
  readonly requests: readonly PushRecord[];
  /** In the order of their numbers. */
  readonly messages: readonly PushedMessage[];
  readonly outages: readonly OutageRecord[];
  readonly shards: readonly ShardRecord[];
  readonly faults: readonly FaultRecord[];
  readonly steps: readonly FaultRecord[];
  /** The times in which the shard's leader may have changed or stood still. */
  readonly changes: readonly Span[];
  /** Whether the history has its end. */
  readonly isWhole: boolean;
  /** The record that says that messages were left at the end, if some were. */
  readonly unfinished: RecoveryRecord | undefined;
  /** The times in which a node or the endpoint stood still, or a node's clock jumped. */
  private readonly stalls: readonly Span[];
  private readonly verdicts: readonly PushRecord[];

  constructor(queue: string, events: readonly PushRecord[], records: readonly HistoryRecord[]) {
    const sorted = events.toSorted((a, b) => a.from_us - b.from_us);
    this.requests = sorted.filter(({ event }) => event === "request");
    this.verdicts = this.requests.filter(isVerdict);
    this.messages = [...Map.groupBy(sorted, ({ number }) => number)]
      .toSorted(([a], [b]) => a - b)
      .map(([number, own]) => ({
        number,
        group: own[0]?.group,
        published: own.find(({ event }) => event === "published"),
        requests: own.filter(({ event }) => event === "request"),
        dead: own.find(({ event }) => event === "dead"),
      }));
    this.outages = records.filter((record) => record.type === "outage").filter((each) => each.queue === queue);
    this.shards = records.filter((record) => record.type === "shard").filter((each) => each.queue === queue);
    this.faults = nodeFaults(records);
    this.steps = clockSteps(records);
    const pauses = this.faults.filter(({ fault }) => fault === "pause");
    this.stalls = [...this.steps, ...pauses, ...records.filter((record) => record.type === "stall")];
    const elections = this.shards.slice(1).flatMap(({ term, to_us }, at) => {
      const before = this.shards[at]!;
      return before.term === term ? [] : [{ from_us: before.from_us, to_us }];
    });
    const unwatched = { from_us: this.shards.at(-1)?.from_us ?? 0, to_us: Infinity };
    this.changes = [...elections, ...pauses, unwatched];
    this.unfinished = records
      .filter((record) => record.type === "recovery")
      .find(({ what, done }) => !done && what.startsWith(emptied(queue)));
    this.isWhole = records.at(-1)?.type === "end";
  }

  /** Whether a fault may have kept the node from getting the answer, or from committing its verdict. */
  isDisturbed(request: Span): boolean {
    return this.faults.some((fault) => overlaps(fault, widened(request, AFTERMATH_US)));
  }

  /** Whether one leader worked throughout. A node that is no replica of the shard learns of a new term late. */
  hasOneLeader(span: Span): boolean {
    return !this.changes.some((change) => overlaps(change, widened(span, 1e6, AFTERMATH_US)));
  }

  /** Whether the node's time limit may have ended before it read the answer. */
  mayBeLate(request: PushRecord): boolean {
    const { from_us, to_us, timeout_us = 0 } = request;
    return (
      to_us - from_us >= SURE_SHARE * timeout_us ||
      this.stalls.some((fault) => overlaps(fault, widened(request, 50_000)))
    );
  }

  /** The most that one miss can add to its message's count. A node that stands still measures a quick miss as a slow one. */
  get missWeight(): number {
    const mayBeSlow = this.stalls.length > 0 || (this.requests[0]?.timeout_us ?? 0) >= SURE_SHARE * SLOW_MISS_US;
    return mayBeSlow ? 2 : 1;
  }

  /** Whether the endpoint gave a verdict, within the span from arrival to answer. */
  hasAnswered({ from_us, to_us }: Span): boolean {
    return this.verdicts.some((each) => each.from_us >= from_us && each.to_us <= to_us);
  }

  /** Whether the endpoint gave its verdict on another message, within the span from arrival to answer. */
  hasAnsweredAnother(number: number, { from_us, to_us }: Span): boolean {
    return this.verdicts.some((other) => other.number !== number && other.from_us >= from_us && other.to_us <= to_us);
  }
}

/** What the recovery demands of the queue. */
export function emptied(queue: string): string {
  return `every message of ${queue} reaches an end`;
}

export function isSuccess({ status }: PushRecord): boolean {
  return status === 204;
}

export function isThrottled({ status }: PushRecord): boolean {
  return status === 429 || status === 503;
}

export function isUnanswered({ status }: PushRecord): boolean {
  return status === undefined || status === 502 || status === 504;
}

/** The endpoint has acked or failed the message. */
export function isVerdict(request: PushRecord): boolean {
  return !isThrottled(request) && !isUnanswered(request);
}

/** It must never count as a failure. */
export function asksToWait({ status, retry_after_us }: PushRecord): boolean {
  return status === 429 || retry_after_us !== undefined;
}

export function violation(rule: string, what: string, first: PushRecord, ...more: readonly { n: number }[]): Violation {
  return {
    rule,
    what: `message ${first.number} of ${first.queue} ${what}`,
    records: [first, ...more].map(({ n }) => n),
  };
}
