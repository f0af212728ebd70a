import { cacheStatistics } from "../../../src/api/cache/statistics.ts";
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { HttpConnection } from "../http-connection.ts";
import { processUsage } from "../machine.ts";
import { startOurs } from "./contenders.ts";

export interface MemoryUse {
  /** Resident bytes per byte of stored values. */
  readonly perByte: number;
  /** Resident bytes per byte counted against the cache's size limit. */
  readonly perCountedByte: number;
}

const VALUE_BYTES = 1_024;
const WRITERS = 16;
/** Time for the runtime to return freed memory to the operating system. */
const SETTLES_MS = 10_000;

/** Measures the additional memory that a node needs to store 1 kB values. */
export async function measureMemory(program: Program, values: number): Promise<MemoryUse> {
  const room = Math.ceil((values * VALUE_BYTES * 4) / 2 ** 20);
  await using node = await startOurs(program, 1, ["--cache-mib", String(room)]);
  const [port = 0] = node.ports;
  const connections = await Promise.all(Array.from({ length: WRITERS }, () => HttpConnection.open("127.0.0.1", port)));
  const body = "x".repeat(VALUE_BYTES);
  const write = async (keyOf: (number: number) => string): Promise<number> => {
    let next = 0;
    const writer = async (connection: HttpConnection): Promise<void> => {
      while (next < values) {
        const { status } = await connection.request("PUT", `/cache/${keyOf(next++)}`, body);
        if (status !== 200) throw new Error(`a write was answered with ${status}`);
      }
    };
    await Promise.all(connections.map(writer));
    await Bun.sleep(SETTLES_MS);
    return (await processUsage(node.pids[0] ?? 0))?.rssBytes ?? Number.NaN;
  };
  // The baseline does as many writes, to one key, so that the garbage of request handling cancels out.
  const without = await write(() => "one");
  const taken = (await write((number) => `value-${number}`)) - without;
  for (const connection of connections) connection.close();
  const { bytes } = cacheStatistics.output.parse(await (await fetch(`http://127.0.0.1:${port}/cache`)).json());
  return { perByte: taken / (values * VALUE_BYTES), perCountedByte: taken / bytes };
}
