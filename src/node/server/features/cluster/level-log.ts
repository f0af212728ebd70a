import type { Logger } from "../../../../core/kernel/logger.ts";
import type { FeatureLevels } from "../../../engine/consensus/feature-levels.ts";
import { FIRST_FEATURE_LEVEL } from "../../../../core/kernel/feature-level.ts";

const CHECK_MS = 250;

/**
 * Logs how the cluster's feature level relates to this node's `--hold-level`, whenever the level changes. A node learns
 * the level only by applying its log, so at startup it cannot refuse a `--hold-level` that is below the cluster's
 * level.
 *
 * @returns a function that stops the logging
 */
export function logLevelHold({ policy, own }: FeatureLevels, log: Logger): () => void {
  if (policy?.hold === undefined) return () => {};
  const { hold } = policy;
  log.info(
    { hold },
    `--hold-level keeps the cluster from rising past feature level ${hold}; this version supports ${own}`,
  );
  let logged = FIRST_FEATURE_LEVEL;
  const timer = setInterval(() => {
    const featureLevel = policy.controlLevel();
    if (featureLevel === logged) return;
    logged = featureLevel;
    if (featureLevel <= hold)
      return log.info({ featureLevel, hold }, `the cluster is at feature level ${featureLevel}`);
    log.error(
      { featureLevel, hold },
      `--hold-level ${hold} comes too late: the cluster has reached feature level ${featureLevel}, and a level never falls. ` +
        "Remove the setting. To return to the former version, restore a backup that it made.",
    );
  }, CHECK_MS);
  return () => clearInterval(timer);
}
