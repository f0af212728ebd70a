import { readdirSync, readlinkSync } from "node:fs";
import { basename } from "node:path";
import type { Environment } from "../settings/settings.ts";

/** Bun refuses to start with an option that it does not know, and does not promise to keep any. */
const TESTED_BUN = "1.4.5";
/**
 * How much a function must run before JavaScriptCore's top tier compiles it. At the default of 64,000, many
 * functions qualify in the first seconds of load, and the compiler takes the cores from the requests.
 */
const THRESHOLD = { name: "BUN_JSC_thresholdForFTLOptimizeAfterWarmUp", value: "500000" };

/** The variables to add to a node's environment, if any. The operator's own value wins. */
export function jitSettings(environment: Environment, bunVersion: string = Bun.version): Environment | undefined {
  if (bunVersion !== TESTED_BUN || environment[THRESHOLD.name] !== undefined) return undefined;
  return { [THRESHOLD.name]: THRESHOLD.value };
}

/**
 * Executes this executable again with {@link jitSettings}, which the runtime reads only at its start. The process id
 * stays the same. Returns instead if the restart would change anything else.
 */
export function restartWithJitSettings(): void {
  const { argv, argv0, env, execPath } = process;
  const settings = jitSettings(env);
  // Started through a loader or a link with another name, the process would change its program or its name.
  if (settings === undefined || basename(argv0) !== basename(execPath)) return;
  try {
    // ↯ The restart closes the descriptor of `--config <(…)`, or of a wrapper's lock.
    if (readdirSync("/proc/self/fd").some(isInherited)) return;
    process.execve?.(execPath, [argv0, ...argv.slice(2)], { ...env, ...settings });
  } catch {
    // Without /proc or the right to execute, the node only takes longer to warm up.
  }
}

function isInherited(descriptor: string): boolean {
  try {
    return Number(descriptor) > 2 && !readlinkSync(`/proc/self/fd/${descriptor}`).startsWith("anon_inode:");
  } catch {
    // This was the descriptor of the listing itself.
    return false;
  }
}
