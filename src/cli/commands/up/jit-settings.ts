import type { Environment } from "../../../node/settings/settings.ts";

/**
 * The option below is set only on this version of Bun. Another version may lack it, and Bun refuses to start with an
 * option that it does not know.
 */
const TESTED_BUN = "1.5.0";
/**
 * How much a function must run before JavaScriptCore's top tier compiles it. At the default of 64,000, many functions
 * qualify in the first seconds of load, and the compiler competes with the requests for the CPU.
 */
const THRESHOLD = { name: "BUN_JSC_thresholdForFTLOptimizeAfterWarmUp", value: "500000" };

/**
 * The variables that `up` adds to a node's environment, because the runtime reads them only at its start. The
 * operator's own value wins. The image and the systemd unit set the same value.
 */
export function jitSettings(environment: Environment, bunVersion: string = Bun.version): Environment | undefined {
  if (bunVersion !== TESTED_BUN || environment[THRESHOLD.name] !== undefined) return undefined;
  return { [THRESHOLD.name]: THRESHOLD.value };
}
