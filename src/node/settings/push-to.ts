import { StartError } from "../../core/kernel/start-error.ts";
import { AllowedTargets } from "../server/push/allowed-targets.ts";
import type { NodeSettings } from "./settings.ts";

/**
 * @param isLocal whether the cluster is on loopback and has no tokens
 * @returns undefined if the node may not push
 * @throws {StartError}
 */
export function readPushTo(settings: NodeSettings, isLocal: boolean): AllowedTargets | undefined {
  const setting = settings.find("pushTo");
  const entries = setting?.text.match(/[^\s,]+/g);
  if (setting === undefined || !entries) return isLocal ? AllowedTargets.loopback() : undefined;
  const targets = new AllowedTargets();
  const odd = entries.find((entry) => !targets.add(entry));
  if (odd !== undefined) {
    // A pasted URL may have a password or a token in it.
    const shown = JSON.stringify(odd.replace(/\/\/.*@/, "//…@").replace(/\?.*/, "?…"));
    throw new StartError(
      `${setting.source} must list origins without a path, such as https://shop.example or https://*.example.com, and addresses such as 10.0.0.0/8, not ${shown}.`,
    );
  }
  if (targets.hasOrigins) return targets;
  throw new StartError(
    `${setting.source} lists only addresses: also add the origin of each endpoint, such as http://10.0.0.5:3000.`,
  );
}
