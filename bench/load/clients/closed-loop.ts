import { quantile } from "../rounds/summary.ts";
import type { Sample } from "../rounds/workload.ts";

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

/** Summarizes latencies in ms, and sorts them in place. */
export function summarizeLatencies(latencies: number[], seconds: number): Rate {
  latencies.sort((a, b) => a - b);
  const operations = latencies.length;
  return { value: operations / seconds, operations, p50Ms: quantile(latencies, 0.5), p99Ms: quantile(latencies, 0.99) };
}
