/** Resolves the nodes that a client command contacts, and its credentials. */
import {
  checkToken,
  type Credentials,
  readCaFile,
  readTokenFile,
} from "../../../node/server/plumbing/outgoing/credentials.ts";
import { loadLocalSettings } from "../../../node/settings/load-settings.ts";
import { localTlsFile } from "../../../node/settings/security.ts";
import { type Environment, findVariable } from "../../../node/settings/settings.ts";
import type { TargetFlags } from "../definition/flags.ts";
import { nodeUrls } from "./node-url.ts";
import { droppedUrlParts, isLoopbackUrl } from "../../../node/settings/addresses.ts";

export interface ClusterTarget extends Credentials {
  readonly urls: readonly string[];
  /** Receives warnings about anything that `surveyCluster` could not find out from these nodes. */
  readonly warn?: ((sentence: string) => void) | undefined;
}

/** @throws {StartError} */
export function clusterTarget(
  flags: TargetFlags,
  environment: Environment,
  warn?: ClusterTarget["warn"],
): ClusterTarget {
  const caFile =
    flags.ca ??
    findVariable(environment, "MUFAKAT_CA")?.text ??
    (isLocal(flags, environment) ? localTlsFile(loadLocalSettings(environment)) : undefined);
  const ca = caFile === undefined ? undefined : readCaFile(caFile);
  const token = tokenOf(flags, environment);
  const urls = nodeUrls(flags.url, environment, { hasCa: ca !== undefined, hasToken: token !== undefined });
  const target = { urls, ca, token, warn };
  for (const sentence of addressWarnings(target, flags, environment)) warn?.(sentence);
  return target;
}

function addressWarnings({ urls, ca }: ClusterTarget, flags: TargetFlags, environment: Environment): string[] {
  const warnings = droppedUrlParts(
    flags.url === undefined ? findVariable(environment, "MUFAKAT_URL") : { text: flags.url, source: "--url" },
  );
  // MUFAKAT_CA alone causes no warning for a loopback address. A shell may have it set for a remote cluster while the
  // user also works with a local one.
  const plain = urls.find((url) => url.startsWith("http:") && (flags.ca !== undefined || !isLoopbackUrl(url)));
  if (plain === undefined || (ca === undefined && urls.every((url) => url.startsWith("http:")))) return warnings;
  const despite = ca === undefined ? "another address has it" : "a CA is given";
  return [...warnings, `Requests go to ${plain} without TLS, although ${despite}: begin the address with https://.`];
}

/** Whether the command has no address, and so contacts the node on this machine. */
export function isLocal({ url }: TargetFlags, environment: Environment): boolean {
  return url === undefined && findVariable(environment, "MUFAKAT_URL") === undefined;
}

function tokenOf({ tokenFile }: TargetFlags, environment: Environment): string | undefined {
  const variable = findVariable(environment, "MUFAKAT_TOKEN");
  if (tokenFile === undefined && variable !== undefined) return checkToken(variable.text, variable.source);
  const path = tokenFile ?? findVariable(environment, "MUFAKAT_TOKEN_FILE")?.text;
  return path === undefined ? undefined : readTokenFile(path);
}
