/** Reads the settings for TLS and tokens. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { isLoopback } from "../../kernel/addresses.ts";
import { StartError } from "../../kernel/start-error.ts";
import { ACCESS_FILE, type SecurityConfiguration, tlsFileName } from "../../server/configuration.ts";
import { listenAddress } from "./addresses.ts";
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
    tlsFile: tlsFileOf(settings, nodeId),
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

/** Returns the local node's certificate file if its settings put TLS on its client port. The file includes the CA. */
export function localTlsFile(settings: NodeSettings): string | undefined {
  const isExposed = !settings.switch("insecure") && !isLoopback(listenAddress(settings.find("listen")).host);
  const step = settings.choice("clientTls") ?? (isExposed ? "require" : "off");
  const path = step === "require" ? tlsFileOf(settings, settings.find("id")?.text ?? "node1") : undefined;
  // The node may have got --insecure as a flag, which this process cannot see.
  return path !== undefined && existsSync(path) ? path : undefined;
}

function tlsFileOf(settings: NodeSettings, nodeId: string): string | undefined {
  return pathOf(settings, "tls") ?? beside(pathOf(settings, "secrets"), tlsFileName(nodeId));
}

function pathOf(settings: NodeSettings, name: "tls" | "access" | "secrets"): string | undefined {
  const path = settings.find(name)?.text;
  return path === "" ? undefined : path;
}

function beside(path: string | undefined, name: string): string | undefined {
  return path === undefined ? undefined : join(dirname(path), name);
}
