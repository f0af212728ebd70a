import "./globals.ts";
import { systemClock } from "../../../src/library/client/clock.ts";
import { SimulatedLauncher } from "./launcher.ts";
import { currentProcess, World } from "./world.ts";

/** Runs `main` in a new world, in virtual time. Import this file before the client. */
export function simulate<Result>(seed: number, main: (world: World) => Promise<Result>): Promise<Result> {
  const world = new World(seed);
  return world.run(async () => {
    await new Promise<void>((resolve) => systemClock.defer(resolve));
    if (performance.now() === 0) throw new Error("The client was loaded before globals.ts, so a run would not repeat.");
    return main(world);
  });
}

/** A launcher for one cluster in the present world. */
export function simulatedLauncher(): SimulatedLauncher {
  const process = currentProcess();
  if (process === undefined) throw new Error("A simulated cluster must be started within `simulate`.");
  return new SimulatedLauncher(process.world);
}
