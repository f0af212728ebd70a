import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { startOurs } from "./contenders.ts";
import { ask, connect } from "./steps.ts";
import { Zipf } from "./zipf.ts";

const KEYS = 10_000;
const ENTRIES = 1_000;

/**
 * Measures the hit ratio of a node with room for a tenth of the keys, and of an equally large plain LRU on the same
 * trace.
 */
export async function measureHitRatio(program: Program, reads: number): Promise<{ ours: number; plainLru: number }> {
  await using node = await startOurs(program, 1, ["--cache-entries", String(ENTRIES)]);
  const [connection] = await connect(node.ports[0] ?? 0, 1);
  const zipf = new Zipf(KEYS, 1);
  const lru = new PlainLru(ENTRIES);
  const hits = { ours: 0, plainLru: 0 };
  for (let i = 0; i < reads; i++) {
    const key = `trace-${zipf.next()}`;
    const reply = await connection?.request("GET", `/cache/${key}`);
    if (reply?.status === 200) hits.ours++;
    else await ask(connection, "POST", key);
    if (lru.touch(key)) hits.plainLru++;
  }
  connection?.close();
  return { ours: hits.ours / reads, plainLru: hits.plainLru / reads };
}

class PlainLru {
  private readonly keys = new Set<string>();

  constructor(private readonly size: number) {}

  /** @returns whether the access was a hit */
  touch(key: string): boolean {
    const wasThere = this.keys.delete(key);
    this.keys.add(key);
    const [oldest] = this.keys;
    if (this.keys.size > this.size && oldest !== undefined) this.keys.delete(oldest);
    return wasThere;
  }
}
