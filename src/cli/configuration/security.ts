/** Reads the settings for TLS and tokens. */
import { dirname, join } from "node:path";
import { StartError } from "../../kernel/start-error.ts";
import { ACCESS_FILE, type SecurityConfiguration, tlsFileName } from "../../server/configuration.ts";
import type { nodeSettings } from "./definitions.ts";
import type { Settings } from "./settings.ts";

type NodeSettings = Settings<typeof nodeSettings>;

/**
 * Resolves the three steps and the paths of their files. It does not read the files.
 *
 * @param isExposed whether the node listens, or has peers, beyond loopback without `--insecure`
 * @throws {StartError}
 */
export function readSecurity(settings: NodeSettings, nodeId: string, isExposed: boolean): SecurityConfiguration {
  const fallback = isExposed ? "require" : "off";
  const security: SecurityConfiguration = {
    peerTls: settings.choice("peerTls") ?? fallback,
    clientTls: settings.choice("clientTls") ?? fallback,
    tokens: settings.choice("tokens") ?? fallback,
    tlsFile: pathOf(settings, "tls") ?? beside(pathOf(settings, "secrets"), tlsFileName(nodeId)),
    accessFile:
      pathOf(settings, "access") ?? beside(pathOf(settings, "secrets") ?? pathOf(settings, "tls"), ACCESS_FILE),
  };
  for (const step of ["peerTls", "clientTls", "tokens"] as const) {
    if (!isExposed || security[step] === "require") continue;
    throw new StartError(
      `${settings.source(step)} is ${security[step]}, but this cluster reaches beyond loopback: set it to require, or add --insecure if the network is trusted.`,
    );
  }
  if (security.peerTls !== "off" && security.tlsFile === undefined) {
    throw new StartError(
      `TLS between nodes needs a certificate: give --tls with the file ${tlsFileName(nodeId)} that "mufakat init" or "mufakat certs issue" wrote.`,
    );
  }
  return security;
}

function pathOf(settings: NodeSettings, name: "tls" | "access" | "secrets"): string | undefined {
  const path = settings.find(name)?.text;
  return path === "" ? undefined : path;
}

function beside(path: string | undefined, name: string): string | undefined {
  return path === undefined ? undefined : join(dirname(path), name);
}
