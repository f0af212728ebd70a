/** Resolves the nodes that a client command contacts, and its credentials. */
import { checkToken, type Credentials, readCaFile, readTokenFile } from "../../../server/outgoing/credentials.ts";
import { loadLocalSettings } from "../../../settings/load-settings.ts";
import { localTlsFile } from "../../../settings/security.ts";
import { type Environment, findVariable } from "../../../settings/settings.ts";
import type { TargetFlags } from "../definition/flags.ts";
import { nodeUrls } from "./node-url.ts";

export interface ClusterTarget extends Credentials {
  readonly urls: readonly string[];
}

/** With a CA, an address without a scheme means https. @throws {StartError} */
export function clusterTarget(flags: TargetFlags, environment: Environment): ClusterTarget {
  const caFile =
    flags.ca ??
    findVariable(environment, "MUFAKAT_CA")?.text ??
    (isLocal(flags, environment) ? localTlsFile(loadLocalSettings(environment)) : undefined);
  const ca = caFile === undefined ? undefined : readCaFile(caFile);
  return {
    urls: nodeUrls(flags.url, environment, ca === undefined ? "http" : "https"),
    ca,
    token: tokenOf(flags, environment),
  };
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
