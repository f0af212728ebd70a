import type { Cluster } from "../../../../src/library/client/index.ts";
import type { BooksRecord } from "../../history.ts";
import { BANK, EVENTS, RECEIPTS, STATEMENTS } from "./plan.ts";

export async function readEntries(cluster: Cluster): Promise<BooksRecord["entries"]> {
  const entries = await Array.fromAsync(cluster.store<number>(BANK).list());
  return Object.fromEntries(entries.map(({ key, value, version }) => [key, { value, version: Number(version) }]));
}

/** Nothing consumes the effects, so their targets have all that have ever entered them. */
export async function readEffects(cluster: Cluster): Promise<BooksRecord["effects"]> {
  const jobs = await Array.fromAsync(cluster.jobQueue<number>(STATEMENTS).search());
  return {
    receipt: await readQueue(cluster, RECEIPTS),
    event: await readQueue(cluster, EVENTS),
    job: jobs.toSorted((a, b) => Number(a.id) - Number(b.id)).map(({ data }) => data),
  };
}

async function readQueue(cluster: Cluster, queue: string): Promise<number[]> {
  const numbers: number[] = [];
  let after: string | undefined;
  do {
    const page = await cluster.call("queues.search", { queue, after, limit: 1_000 });
    numbers.push(...page.messages.map(({ data }) => Number(data.text)));
    after = page.next;
  } while (after !== undefined);
  return numbers;
}
