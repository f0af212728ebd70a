/** Finds the `MUFAKAT_…` variables that a command ignores. */
import { resolve } from "node:path";
import { closestSpelling, didYouMean } from "../../api/text/spelling.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { clusterSettings, nodeSettings } from "./definitions.ts";
import { variableName } from "./setting.ts";
import { type Environment, isLinkAddress, type Setting } from "./settings.ts";

const PREFIX = "MUFAKAT_";
const SERVE_VARIABLES = Object.keys(nodeSettings).map(variableName);
const UP_VARIABLES = Object.keys(clusterSettings).map(variableName);

/** The variables of the other commands and of the library. A shell that starts a node may have any of them. */
export const CLIENT_VARIABLES: readonly string[] = [
  "MUFAKAT_URL",
  "MUFAKAT_CA",
  "MUFAKAT_TOKEN",
  "MUFAKAT_TOKEN_FILE",
  "MUFAKAT_CONFIG",
  "MUFAKAT_BACKUP_WITHOUT_REDIS",
  "MUFAKAT_NEXT_NAMESPACE",
  "MUFAKAT_NEXT_NEAR_CACHE_MB",
  // `lock run` sets these for its command, which may be a node.
  "MUFAKAT_LOCK",
  "MUFAKAT_FENCING_TOKEN",
  "MUFAKAT_LOCK_SESSION",
];

const KNOWN = [...SERVE_VARIABLES, ...UP_VARIABLES, ...CLIENT_VARIABLES];

/** Warns of the known variables that the command does not use. */
export function misplacedVariables(command: "serve" | "up", environment: Environment): string[] {
  const [own, other] = command === "serve" ? [SERVE_VARIABLES, "up"] : [UP_VARIABLES, "serve"];
  return givenNames(environment).flatMap((name) => {
    if (own.includes(name)) return mistakenForLink(name, environment);
    if (!KNOWN.includes(name) || CLIENT_VARIABLES.includes(name)) return [];
    return [`${name} is a setting of "${other}", not of "${command}", and is ignored.`];
  });
}

/**
 * Refuses an ignored variable that was evidently meant for one of these settings, because the node would be less safe
 * than its operator believes. Other unknown names only get a warning, since Compose and scripts use the same prefix.
 *
 * @param unset the settings that have no value, and whose default puts data or access at risk
 * @param storedAt for a setting, where the node already has data that a new value would leave behind
 * @throws {StartError}
 */
export function refuseMistakenVariables(
  environment: Environment,
  unset: readonly string[],
  storedAt: Readonly<Record<string, string | undefined>> = {},
): void {
  const guarded = unset.map(variableName);
  for (const name of givenNames(environment)) {
    const [link] = guarded.includes(name) ? mistakenForLink(name, environment) : [];
    if (link !== undefined) throw new StartError(link);
    const meant = KNOWN.includes(name) ? undefined : meantVariable(name);
    const setting = unset.find((each) => variableName(each) === meant);
    if (setting === undefined) continue;
    const place = storedAt[setting];
    throw new StartError(
      place === undefined
        ? `${name} is not a setting: rename it to ${meant}, or remove it.`
        : `${name} is not a setting, and without it this node's data is in ${place}: remove the variable, or move the data first and then rename it to ${meant}.`,
    );
  }
}

/**
 * Refuses an ignored variable that names another data directory than the one that is set. The image and the systemd
 * unit set one, so the node would otherwise write outside the operator's volume.
 *
 * @throws {StartError}
 */
export function refuseOtherDataDirectory(environment: Environment, { text, source }: Setting): void {
  for (const name of givenNames(environment)) {
    if (KNOWN.includes(name) || meantVariable(name) !== variableName("data")) continue;
    if (resolve(environment[name] ?? "") === resolve(text)) continue;
    throw new StartError(
      `${name} is not a setting, and this node would keep its data in ${text}: change ${source} instead, or remove ${name}.`,
    );
  }
}

/** The known variable that the name misspells, perhaps with a word too many, as in MUFAKAT_DATA_DIR. */
function meantVariable(name: string): string | undefined {
  const suffix = name.slice(PREFIX.length).replace(/_(?:DIR|PATH|URLS?)$/i, "");
  const meant = closestSpelling(
    suffix,
    KNOWN.map((known) => known.slice(PREFIX.length)),
    4,
  );
  return meant && PREFIX + meant;
}

export function unknownVariables(environment: Environment): string[] {
  return givenNames(environment)
    .filter((name) => !KNOWN.includes(name))
    .map((name) => `${name} is not a setting and is ignored${didYouMean(name, KNOWN)}.`);
}

/**
 * Warns about a variable only if its name resembles a known variable, and the known variable is unset. Other unknown
 * names are accepted silently, because Compose and users' scripts have variables with the same prefix.
 */
export function misspelledVariables(environment: Environment): string[] {
  return givenNames(environment).flatMap((name) => {
    if (name === "MUFAKAT_URL") return mistakenForLink(name, environment);
    const meant = KNOWN.includes(name) ? undefined : closestSuffix(name.slice(PREFIX.length).toUpperCase());
    if (meant === undefined || environment[PREFIX + meant]) return [];
    return [`${name} is not a setting and is ignored (did you mean ${PREFIX}${meant}?).`];
  });
}

function closestSuffix(suffix: string): string | undefined {
  const stem = suffix.replace(/_(?:DIR|FILE|PATH|CERT)$/, "");
  if (stem === "TOKEN" && stem !== suffix) return "TOKEN_FILE";
  // `CA` must match exactly, because too many unrelated names are only one letter away from it.
  return stem === "CA" ? stem : closestSpelling(stem, ["URL", "TOKEN", "TOKEN_FILE", "CONFIG", "DATA", "GENESIS"]);
}

function mistakenForLink(name: string, environment: Environment): string[] {
  if (!isLinkAddress(environment[name] ?? "")) return [];
  return [`${name} is ignored, because it begins with tcp:// or udp://: remove that scheme.`];
}

function givenNames(environment: Environment): string[] {
  return Object.entries(environment)
    .filter(([name, text]) => name.toUpperCase().startsWith(PREFIX) && text && !isServiceLink(name, text))
    .map(([name]) => name);
}

/** Matches the variables that Kubernetes injects into a pod for each service in its namespace. */
function isServiceLink(name: string, text: string): boolean {
  if (name.endsWith("_PORT") && isLinkAddress(text)) return true;
  return /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP)(?:_(?:PROTO|PORT|ADDR))?$/.test(name);
}
