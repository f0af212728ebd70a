/** A teller as a process of its own. It prints `NUMBER VERSION` for each commit, and ends with its input. */
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { connect } from "../../../../src/library/client/index.ts";
import { startTeller } from "./teller.ts";

export interface TellerSettings {
  readonly urls: readonly string[];
  readonly discover: boolean;
  readonly seed: number;
  readonly concurrency: number;
}

const { urls, discover, seed, concurrency } = JSON.parse(process.argv[2]!) as TellerSettings;
const cluster = connect([...urls], { discover });
const { done } = startTeller(cluster, {
  prng: new Prng(seed),
  concurrency,
  onCommitted: (number, version) => console.log(`${number} ${version}`),
});
await Promise.race([done, Bun.stdin.text()]);
process.exit(0);
