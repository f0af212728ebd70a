import { readFileSync } from "node:fs";
import type { ClientSettings } from "../../client/backend-access.ts";
import { messageOf, MufakatError } from "../../client/errors.ts";
import { receivedHandover } from "./handover.ts";

/** Returns the settings of this sandbox's worker, or else those in the variables that the `mufakat` command reads too. */
export function readClientSettings(): ClientSettings {
  const handover = receivedHandover();
  if (handover === undefined) return readVariables();
  if (handover.settings !== undefined) return handover.settings;
  throw new MufakatError(
    "bad_request",
    "A sandboxed processor cannot reach its worker's cluster, which is in memory or has a custom transport. Give the Worker a function, or call setDefaultBackendFactory in the processor's file.",
  );
}

function readVariables(): ClientSettings {
  const addresses = process.env["MUFAKAT_URL"]?.match(/[^\s,]+/g);
  if (!addresses) {
    throw new MufakatError(
      "bad_request",
      "mufakat/bullmq/register needs the cluster's address: set MUFAKAT_URL, for example to localhost:8001.",
    );
  }
  const ca = readNamedFile("MUFAKAT_CA");
  return {
    urls: addresses.map((address) =>
      ca !== undefined && /^[^/]+:\d+$/.test(address) ? `https://${address}` : address,
    ),
    token: process.env["MUFAKAT_TOKEN"] || readNamedFile("MUFAKAT_TOKEN_FILE"),
    ca,
  };
}

function readNamedFile(variable: string): string | undefined {
  const path = process.env[variable];
  try {
    return path ? readFileSync(path, "utf8") : undefined;
  } catch (error) {
    // The message leaves out the value, which may be a token in the wrong variable.
    const why = (error as { code?: string }).code ?? messageOf(error);
    throw new MufakatError("bad_request", `${variable} must be the path of a readable file (${why}).`);
  }
}
