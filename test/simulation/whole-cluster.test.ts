/** Runs tests that were written for real processes on simulated ones. The full run also runs them on real ones. */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { variedSeed } from "../support/seed.ts";
import { useStage } from "../support/simulated/either.ts";

useStage({ run: (body) => simulate(variedSeed(1), body), launcher: simulatedLauncher });

await import("../integration/cluster/elections.test.ts");
await import("../integration/cluster/partitions.test.ts");
await import("../integration/cluster/pauses.test.ts");
await import("../integration/locks/anonymous-release.test.ts");
await import("../integration/locks/leases.test.ts");
await import("../integration/cluster/transfers.test.ts");
