import type { Logger } from "../../../../core/kernel/logger.ts";
import { unwritableDirectory } from "../../../io/disk/data-directory.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { signerOf } from "../../features/audit/keys.ts";
import { WITHOUT_REDIS_REMEDY } from "../../features/backup/backup-caveats.ts";
import { openCacheStore } from "../../features/cache/open-store.ts";
import { planStart, type StartPlan } from "./cluster-bootstrap.ts";
import { memoryWarnings } from "../../plumbing/memory/open.ts";
import { NodeFiles } from "./node-files.ts";
import { probeStores, type RedisProbes } from "../../features/queues/redis/probe.ts";
import { isServed, WAYS_FORWARD } from "../../../../core/kernel/feature-level.ts";
import { readFeatureLevel } from "./stored-level.ts";

export interface StartCheck {
  readonly plan: StartPlan;
  readonly probes: RedisProbes;
  readonly warnings: readonly string[];
}

/**
 * Reads what a start reads, with the same code. It changes nothing and binds no port, so the node may be running.
 *
 * @throws {StartError} if a real start would fail
 */
export async function checkStart(configuration: NodeConfiguration): Promise<StartCheck> {
  const { nodeId, dataDirectory, cache, security } = configuration;
  const warnings = memoryWarnings(configuration);
  const warn = (message: string): void => void warnings.push(message);
  const log: Logger = { debug() {}, info() {}, warn: (_fields, message) => warn(message), error() {} };
  const { firstToken } = new NodeFiles(configuration, log);
  const plan = await planStart(configuration, warn);
  // Only a warning, because it is enough if one initial member has the access file.
  if (plan.state === "new" && security?.tokens === "require" && firstToken === undefined) {
    const place = security.accessFile === undefined ? "" : ` at ${security.accessFile}`;
    warn(
      `There is no access file${place}. A new cluster becomes ready only if a node has one: give --access the access.json of "mufakat init".`,
    );
  }
  const level = plan.state === "exists" ? readFeatureLevel(dataDirectory) : undefined;
  // Only a warning, because all nodes may be started on this version at once.
  if (level !== undefined && !isServed(level)) {
    warn(
      `The cluster is at feature level ${level}, so it cannot be upgraded to this version one node at a time, or rolled back. ${WAYS_FORWARD}.`,
    );
  }
  // Only a warning, because the node may run as another user than the check.
  const unwritable = unwritableDirectory(dataDirectory);
  if (unwritable !== undefined) warn(unwritable);
  const { clusterName } = plan;
  if (cache?.behind !== undefined && cache.behind.type !== "redis") {
    await (await openCacheStore(cache.behind, { clusterName, nodeId, log })).close();
  }
  if (security !== undefined && security.tokens !== "off") signerOf(configuration, log);
  if (configuration.redis !== undefined) {
    warn(
      `A backup lacks the queues in Redis, so by default it is refused, also the nightly one: ${WITHOUT_REDIS_REMEDY}.`,
    );
  }
  const probes = await probeStores(configuration, clusterName, plan.directory, log);
  warnings.push(...new Set([probes.queues, probes.cache].flatMap((probe) => probe?.found?.warnings ?? [])));
  return { plan, probes, warnings };
}
