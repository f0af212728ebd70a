/**
 * Lets one test file run on real processes and in a simulated world. It runs on real ones, unless
 * `test/simulation/whole-cluster.test.ts` has imported it.
 */
import { test as realTest } from "bun:test";
import { type ClusterOptions, ProcessCluster } from "../cluster/process-cluster.ts";

export interface Stage {
  /** Runs the body of a test. */
  run(body: () => Promise<void>): Promise<void>;
  launcher(): ClusterOptions["launcher"];
}

let stage: Stage = { run: (body) => body(), launcher: () => undefined };

export function useStage(chosen: Stage): void {
  stage = chosen;
}

export function test(name: string, body: () => Promise<void>, timeoutMs?: number): void {
  realTest(name, () => stage.run(body), timeoutMs);
}

export function startCluster(options: ClusterOptions): Promise<ProcessCluster> {
  return ProcessCluster.start({ ...options, launcher: stage.launcher() });
}
