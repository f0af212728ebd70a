import { quantile } from "../rounds/summary.ts";
import type { Sample } from "../rounds/workload.ts";

/** Sorting millions would block the process for so long that the nodes take the other version's near cache for slow. */
const MAX_SORTED = 150_000;

/** The sample of a period of load. Its value is operations per second. */
export type Rate = Required<Pick<Sample, "value" | "operations" | "p50Ms" | "p99Ms">>;

/** Runs each client's step in a loop for `seconds`. */
export async function repeat(
  clients: number,
  seconds: number,
  step: (client: number) => Promise<unknown>,
): Promise<Rate> {
  const latencies: number[] = [];
  const start = performance.now();
  let end = start + seconds * 1000;
  const client = async (id: number): Promise<void> => {
    for (let before = start; before < end;) {
      await step(id);
      const now = performance.now();
      latencies.push(now - before);
      before = now;
    }
  };
  try {
    await Promise.all(Array.from({ length: clients }, (_, id) => client(id)));
  } finally {
    // After a failure, the other clients must not go on into the next contender's turn.
    end = start;
  }
  return summarizeLatencies(latencies, (performance.now() - start) / 1000);
}

/** Summarizes latencies in ms. The quantiles of very many come from an evenly spaced sample. */
export function summarizeLatencies(latencies: readonly number[], seconds: number): Rate {
  const operations = latencies.length;
  const length = Math.min(operations, MAX_SORTED);
  const sorted = Float64Array.from({ length }, (_, i) => latencies[Math.floor((i * operations) / length)] ?? 0).sort();
  return { value: operations / seconds, operations, p50Ms: quantile(sorted, 0.5), p99Ms: quantile(sorted, 0.99) };
}
