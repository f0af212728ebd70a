/**
 * The main program of a client process under Node. Its argument is a file of drivers.
 *
 * A driver takes a setup, connects, and returns a function that runs one turn. Each line of input names a driver and its
 * setup. A line without `seconds` only connects, and is answered with `null`. Any other is answered with a tally. The
 * connections stay open for later turns, until the input ends or anything fails.
 */
import { createInterface } from "node:readline";
import type { Run } from "./setups.ts";

interface Request {
  readonly name: string;
  readonly setup: unknown;
  /** The number of this process among those of the load. */
  readonly index: number;
  readonly seconds?: number;
}

type Driver = (setup: unknown, index: number) => Run | Promise<Run>;

process.on("uncaughtException", (error) => {
  console.log(JSON.stringify({ error: error.stack ?? String(error) }));
  process.exit(1);
});
if ("Bun" in globalThis) throw new Error("The `node` on the PATH is Bun. Install Node.");

const drivers = (await import(process.argv[2] ?? "")) as Record<string, Driver>;
const prepared = new Map<string, Run>();
for await (const line of createInterface(process.stdin).on("close", () => process.exit())) {
  const { name, setup, index, seconds } = JSON.parse(line) as Request;
  const key = JSON.stringify([name, setup]);
  const run = prepared.get(key) ?? (await drivers[name]?.(setup, index));
  if (run === undefined) throw new Error(`${process.argv[2]} exports no driver "${name}".`);
  prepared.set(key, run);
  console.log(JSON.stringify(seconds === undefined ? null : await run(seconds)));
}
