import { quantile } from "../rounds/summary.ts";
import type { Sample } from "../rounds/workload.ts";

/** The sample of a period of load. Its value is operations per second. */
export type Rate = Required<Omit<Sample, "staleReads">>;

/** Runs each client's step in a loop for `seconds`. */
export function repeat(clients: number, seconds: number, step: (client: number) => Promise<unknown>): Promise<Rate> {
  return repeatWithCallbacks(clients, seconds, (client, done, failed) => {
    const settle = async (): Promise<void> => {
      try {
        await step(client);
      } catch (error) {
        failed(error as Error);
        return;
      }
      done();
    };
    void settle();
  });
}

/** Like {@link repeat}, with callbacks. Promises would take CPU time from the servers, which share the machine. */
export async function repeatWithCallbacks(
  clients: number,
  seconds: number,
  step: (client: number, done: () => void, failed: (error: Error) => void) => void,
): Promise<Rate> {
  const latencies: number[] = [];
  const start = performance.now();
  const end = start + seconds * 1000;
  const client = (id: number): Promise<void> =>
    new Promise((resolve, reject) => {
      let before = start;
      const done = (): void => {
        const now = performance.now();
        latencies.push(now - before);
        before = now;
        if (now < end) step(id, done, reject);
        else resolve();
      };
      step(id, done, reject);
    });
  await Promise.all(Array.from({ length: clients }, (_, id) => client(id)));
  return rateOf(latencies, (performance.now() - start) / 1000);
}

/** Summarizes latencies in ms, and sorts them in place. */
export function rateOf(latencies: number[], seconds: number): Rate {
  latencies.sort((a, b) => a - b);
  const operations = latencies.length;
  return { value: operations / seconds, operations, p50Ms: quantile(latencies, 0.5), p99Ms: quantile(latencies, 0.99) };
}
