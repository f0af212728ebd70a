import { CLIENT_LEVEL } from "../kernel/feature-level.ts";
import { StartError } from "../kernel/start-error.ts";
import type { SecurityConfiguration } from "../server/configuration.ts";
import type { nodeSettings } from "./definitions.ts";
import type { Settings } from "./settings.ts";

/** Reads `--hold-level`. @throws {StartError} */
export function readHoldLevel(
  settings: Settings<typeof nodeSettings>,
  { tokens }: SecurityConfiguration,
): { readonly holdLevel?: number } {
  if (settings.find("holdLevel") === undefined) return {};
  const holdLevel = settings.integer("holdLevel");
  if (holdLevel >= CLIENT_LEVEL || tokens !== "require") return { holdLevel };
  throw new StartError(
    `${settings.source("holdLevel")} is ${holdLevel}, but this node requires tokens, which need feature level ${CLIENT_LEVEL}: ` +
      "remove the hold, or keep the former version's settings while it holds.",
  );
}
