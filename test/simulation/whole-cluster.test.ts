/** Runs tests that were written for real processes on simulated ones. The full run also runs them on real ones. */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { variedSeed } from "../support/seed.ts";
import { useStage } from "../support/simulated/either.ts";

useStage({ run: (body) => simulate(variedSeed(1), body), launcher: simulatedLauncher });

await import("../integration/elections.test.ts");
await import("../integration/partitions.test.ts");
await import("../integration/pauses.test.ts");
await import("../integration/leases.test.ts");
await import("../integration/transfers.test.ts");
