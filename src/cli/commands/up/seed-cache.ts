import { shownName } from "../../../api/names.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { nodeLimits } from "../../../node/limits.ts";
import { nodeCaller } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { TextError } from "../../../api/text/decode.ts";
import { readMembersFile } from "../../../api/text/read-file.ts";
import { CliError } from "../../support/cli-error.ts";
import type { Setting } from "../../../node/settings/settings.ts";
import { validKey } from "../../support/definition/names.ts";

/** The raw JSON of each value, by key. */
export type CacheSeed = ReadonlyMap<string, Uint8Array>;

const RETRY_WINDOW_MS = 15_000;
const ATTEMPT_MS = 5_000;

/** @throws {StartError} if the file is not a JSON object, or has an entry that the cache would reject */
export function readSeed({ text: path, source }: Setting): CacheSeed {
  try {
    const bounds = { maxDepth: limits.maxJsonDepth, maxFields: nodeLimits.maxFileKeys };
    const seed = readMembersFile(path, nodeLimits.maxSeedFileBytes, bounds);
    for (const [key, value] of seed) checkEntry(key, value);
    return seed;
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new StartError(`${source} names ${path}, which ${error.message}.`);
  }
}

function checkEntry(key: string, value: Uint8Array): void {
  try {
    validKey(key);
  } catch (error) {
    if (error instanceof CliError) throw new TextError(`has ${shownName(key)}: ${error.message.replace(/\.$/, "")}`);
    throw error;
  }
  if (value.length > limits.maxBodyBytes) {
    throw new TextError(`has ${shownName(key)} with ${value.length} bytes: a value has at most ${limits.maxBodyBytes}`);
  }
}

/**
 * Writes each seed value whose key is absent. Existing values are kept.
 *
 * @returns undefined on success, or a message about the first failed key, where seeding stopped
 */
export async function seedCache(port: number, seed: CacheSeed, ended: AbortSignal): Promise<string | undefined> {
  const client = nodeCaller({ url: `http://127.0.0.1:${port}` });
  // Even with a leader, the nodes may still be agreeing on the cache's membership.
  const retries = { timeoutMs: RETRY_WINDOW_MS, attemptMs: ATTEMPT_MS, repeatable: true, signal: ended };
  for (const [key, value] of seed) {
    const content = { type: "application/json", base64: Buffer.from(value).toString("base64") };
    try {
      await client.call("cache.writeContent", { key, content, if_version: "none" }, retries);
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      if (ended.aborted) return undefined;
      if (error.code !== "version_mismatch") return `Cache seeding stopped at ${shownName(key)}: ${error.message}`;
    }
  }
  return undefined;
}
