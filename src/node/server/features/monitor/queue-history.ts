import type { queueHistory } from "../../../../api/monitor.ts";
import type { OperationInput, OperationOutput } from "../../../../api/operation.ts";
import type { listQueues } from "../../../../api/queues/views.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { queueRatesBetween } from "../../../../core/kernel/rates.ts";

type Listing = Pick<OperationOutput<typeof listQueues>, "queues" | "next">;
type Range = OperationInput<typeof queueHistory>;
type Reply = OperationOutput<typeof queueHistory>;

const FIELDS = ["ready", "in_flight", "delayed", "dead", "published", "acked", "failed"] as const;

/**
 * A sample reuses the previous sample's `names` and `values` if they are equal, to save memory while queues are idle.
 */
interface Sample {
  readonly atMs: number;
  readonly names: readonly string[];
  /** One row of `FIELDS` for each queue, in the order of `names`. */
  readonly values: Float32Array;
  /**
   * The name of the last recorded queue, if the listing was truncated because the cluster has more queues than the
   * history covers.
   */
  readonly cutAt: string | undefined;
}

/**
 * The backlog and rates of the cluster's first `maxHistoryQueues` queues over the last `historyMs`. Every node records
 * all those queues, so the history survives the loss of a shard's leader.
 */
export class QueueHistory {
  private readonly samples: Sample[] = [];
  private previous: (Listing & { readonly atMs: number }) | undefined;

  record({ queues, next }: Listing, atMs: number): void {
    const { previous, samples } = this;
    this.previous = { queues, next, atMs };
    if (previous === undefined) return;
    const known = new Map(previous.queues.map((queue) => [queue.queue, queue]));
    const values = new Float32Array(queues.length * FIELDS.length);
    for (const [at, queue] of queues.entries()) {
      // A queue beyond the end of the previous, truncated listing is not new. Compare it with itself, so that its
      // lifetime totals do not count as work done in this span.
      const wasBeyond = previous.next !== undefined && queue.queue > previous.next;
      const rates = queueRatesBetween(wasBeyond ? queue : known.get(queue.queue), queue, atMs - previous.atMs);
      const { ready, in_flight, delayed, dead } = queue;
      values.set([ready, in_flight, delayed, dead, rates.published, rates.acked, rates.failed], at * FIELDS.length);
    }
    const last = samples.at(-1);
    const names = queues.map(({ queue }) => queue);
    samples.push({
      atMs,
      names: reuseIfEqual(last?.names, names),
      values: reuseIfEqual(last?.values, values),
      cutAt: next,
    });
    while ((samples[0]?.atMs ?? Infinity) <= atMs - limits.historyMs) samples.shift();
  }

  /**
   * Sums the queues in a range of names that the token may read. A sample that does not cover the whole range is left
   * out.
   */
  read({ prefix, after, until }: Range, isGranted: (queue: string) => boolean, nowMs: number): Reply {
    const isWanted = (name: string): boolean =>
      name.startsWith(prefix) && name > after && (until === undefined || name <= until) && isGranted(name);
    const isCovered = (cutAt: string | undefined): boolean =>
      cutAt === undefined || (until !== undefined && until <= cutAt) || (cutAt > prefix && !cutAt.startsWith(prefix));
    const recent = this.samples.filter(({ atMs, cutAt }) => atMs > nowMs - limits.historyMs && isCovered(cutAt));
    const points = recent.map(({ atMs, names, values }) => {
      const starts = names.flatMap((name, at) => (isWanted(name) ? at * FIELDS.length : []));
      const totals = FIELDS.map((field, at) => {
        const total = starts.reduce((sum, start) => sum + (values[start + at] ?? 0), 0);
        return [field, Math.round(total * 1000) / 1000];
      });
      return {
        age_ms: Math.round(nowMs - atMs),
        ...(Object.fromEntries(totals) as Record<(typeof FIELDS)[number], number>),
      };
    });
    return { points, beyond_limit: !isCovered(this.previous?.next) };
  }
}

function reuseIfEqual<List extends readonly string[] | Float32Array>(old: List | undefined, list: List): List {
  return old?.length === list.length && old.every((each, at) => each === list[at]) ? old : list;
}
