/** One client process of the soak. It repeats every scenario at a fixed pace until its input ends. */
import { setTimeout as sleep } from "node:timers/promises";
import { reportOnSignal, type Work } from "./report.ts";
import { openScenarios, type Scenario, type Target } from "./scenarios.ts";

const target = JSON.parse(process.env["SOAK_TARGET"]!) as Target & { readonly plant?: string };
if (target.plant !== undefined) (await import(target.plant)).plant.apply();

const scenarios = Object.entries(await openScenarios(target));
const noWork = (): Work => ({ roundsMs: Object.fromEntries(scenarios.map(([name]) => [name, []])), errors: [] });
let work = noWork();
reportOnSignal(() => {
  const done = work;
  work = noWork();
  return done;
});
for (const [name, scenario] of scenarios) void repeat(name, scenario);
process.stdin.on("end", () => process.exit(0)).resume();
console.log("ready");

async function repeat(name: string, { everyMs, round }: Scenario): Promise<never> {
  for (let count = 0; ; count++) {
    const startMs = performance.now();
    try {
      await round(`${target.name}-${name}-${count}`);
      work.roundsMs[name]!.push(performance.now() - startMs);
    } catch (error) {
      work.errors.push(`${name}: ${String(error)}`);
    }
    // Without the jitter, the same scenarios would always meet.
    await sleep(Math.max(0, startMs + everyMs * (0.5 + Math.random()) - performance.now()));
  }
}
