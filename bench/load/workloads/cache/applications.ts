import { join } from "node:path";
import { cleanEnvironment } from "../../../../test/support/cluster/process-cluster.ts";
import { summarizeLatencies } from "../../clients/closed-loop.ts";
import type { Stage } from "../../rounds/stage.ts";
import type { Sample } from "../../rounds/workload.ts";
import type { Order, Setup, Tally } from "./application.ts";
import type { StoreName } from "./stores.ts";
import { WriteOrder } from "./write-order.ts";

/** The number of operations in flight, over all processes together. */
export const OUTSTANDING = 64;
export const PROCESSES = 3;

export interface Mix {
  readonly processes: number;
  /** One operation in this many is a write. Without it, all are reads. */
  readonly writeEvery?: number;
}

type Application = (order: Order) => Promise<Tally>;

/** The application processes that share one store. They live as long as the stage. */
export class Applications {
  private constructor(private readonly all: readonly Application[]) {}

  /** Writes every key and reads it in every process, so that the turns measure a warm cache. */
  static async start(stage: Stage, store: StoreName, ports: readonly number[], keys: number): Promise<Applications> {
    const path = join(stage.newDirectory(), "write-order");
    WriteOrder.createFile(path, keys);
    const all = Array.from({ length: PROCESSES }, (_, seed) => spawn(stage, { store, ports, keys, seed, path }));
    await all[0]?.({ kind: "write all", outstanding: OUTSTANDING });
    for (const application of all) await application({ kind: "read all", outstanding: OUTSTANDING });
    return new Applications(all);
  }

  async run({ processes, ...writes }: Mix, seconds: number): Promise<Sample> {
    const tallies = await Promise.all(
      this.all.slice(0, processes).map((application, index) => {
        const outstanding = Math.floor((OUTSTANDING + index) / processes);
        return application({ kind: "mix", outstanding, seconds, ...writes });
      }),
    );
    const total = (field: "operations" | "staleReads"): number => tallies.reduce((sum, tally) => sum + tally[field], 0);
    const longestSeconds = Math.max(...tallies.map((tally) => tally.seconds));
    const latenciesMs = tallies.flatMap((tally) => tally.latenciesMs);
    const operations = total("operations");
    const sample = {
      ...summarizeLatencies(latenciesMs, longestSeconds),
      operations,
      value: operations / longestSeconds,
      hasRested: tallies.some((tally) => tally.hasRested),
    };
    return writes.writeEvery === undefined ? sample : { ...sample, staleReads: total("staleReads") };
  }
}

function spawn(stage: Stage, setup: Setup): Application {
  let answer: ((tally: Tally) => void) | undefined;
  const child = Bun.spawn([process.execPath, join(import.meta.dir, "application.ts"), JSON.stringify(setup)], {
    env: cleanEnvironment(),
    // A client's warning, such as that of a slow near cache, belongs beside the figures.
    stdio: ["ignore", "inherit", process.stdout.fd],
    ipc: (tally: Tally) => answer?.(tally),
  });
  stage.clients.defer(() => child.kill());
  return (order) =>
    new Promise((resolve, reject) => {
      answer = resolve;
      void child.exited.then((code) => reject(new Error(`An application on ${setup.store} exited with ${code}.`)));
      child.send(order);
    });
}
