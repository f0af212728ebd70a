import type { ClientSettings } from "../../client/backend-access.ts";
import { MufakatError } from "../../client/errors.ts";
import { readVariables } from "../../client/node/variables.ts";
import { receivedHandover } from "./handover.ts";

/** Returns the settings of this sandbox's worker, or else those in the variables that the `mufakat` command reads too. */
export function readClientSettings(): ClientSettings {
  const handover = receivedHandover();
  if (handover === undefined) return requireVariables();
  if (handover.settings !== undefined) return handover.settings;
  throw new MufakatError(
    "bad_request",
    "A sandboxed processor cannot reach its worker's cluster, which is in memory or has a custom transport. Give the Worker a function, or call setDefaultBackendFactory in the processor's file.",
  );
}

function requireVariables(): ClientSettings {
  const settings = readVariables();
  if (settings !== undefined) return settings;
  throw new MufakatError(
    "bad_request",
    "mufakat/bullmq/register needs the cluster's address: set MUFAKAT_URL, for example to localhost:8001.",
  );
}
