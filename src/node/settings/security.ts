/** Reads the settings for TLS and tokens. */
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { formatHostPort, type HostPort, isLoopback } from "../../api/text/addresses.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import {
  ACCESS_FILE,
  MAX_KEY_FILE_BYTES,
  secretsFile,
  type SecurityConfiguration,
  SQS_KEY_FILE,
  tlsFileName,
} from "../server/plumbing/base/configuration.ts";
import { checkToken, readTokenFile } from "../server/plumbing/outgoing/credentials.ts";
import { tlsPaths } from "../server/plumbing/tls/tls-paths.ts";
import { readFileWithin } from "../../api/text/read-file.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { listenAddress } from "./addresses.ts";
import type { nodeSettings } from "./definitions.ts";
import { kebabCase } from "./setting.ts";
import { type Environment, findVariable, type NodeSettings } from "./settings.ts";

/** Describes a node that uses an address other than loopback, and so needs TLS and tokens. */
export interface Exposure {
  /** Text for an error message, which names the setting and its non-loopback address. */
  readonly cause: string;
  /** The peer addresses that `mufakat init` needs. */
  readonly nodes: ReadonlyMap<string, HostPort>;
}

/**
 * Resolves `--peer-tls`, `--client-tls` and `--tokens`, and the paths of their files. It does not read the files.
 *
 * @param exposure undefined if the node stays on loopback or has `--insecure`
 * @throws {StartError}
 */
export function readSecurity(
  settings: NodeSettings,
  nodeId: string,
  exposure: Exposure | undefined,
  environment: Environment,
): SecurityConfiguration {
  const isExposed = exposure !== undefined;
  const fallback = isExposed ? "require" : "off";
  const tls = pathOf(settings, "tls");
  const accessBeside = pathOf(settings, "access") ?? beside(findSecrets(settings)?.path ?? tls, ACCESS_FILE);
  const security: SecurityConfiguration = {
    peerTls: settings.value("peerTls") ?? fallback,
    clientTls: settings.value("clientTls") ?? fallback,
    tokens: settings.value("tokens") ?? fallback,
    tlsFile: tlsFileOf(settings, nodeId),
    accessFile: pathOf(settings, "access") ?? orInside(accessBeside, tls),
    sqsKeyFile: pathOf(settings, "sqsKey") ?? orInside(beside(accessBeside, SQS_KEY_FILE), tls),
    tlsPort: settings.value("tlsPort") || undefined,
    outsideFiles: readOutsideFiles(settings),
    caFile: pathOf(settings, "ca"),
    joinToken: joinTokenOf(settings, environment),
  };
  if (isExposed && tls === undefined && !existsSync(security.tlsFile ?? "")) {
    throw unprotected(settings, nodeId, exposure);
  }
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
  checkClientPort(settings, security);
  return security;
}

function unprotected(settings: NodeSettings, nodeId: string, { cause, nodes }: Exposure): StartError {
  const secrets = findSecrets(settings)?.path;
  const directory = secrets === undefined ? "keys" : dirname(secrets);
  const path = (name: string): string => shellWord(join(directory, name));
  const list = shellWord([...nodes].map(([id, address]) => `${id}=${formatHostPort(address)}`).join(","));
  const file = path(tlsFileName(nodeId));
  // A node that listens on a wildcard address may not know its public name.
  const names = isLoopback(nodes.get(nodeId)?.host ?? "") ? " --names HOSTNAME" : "";
  const steps =
    settings.find("join") === undefined
      ? `Run "mufakat init ${shellWord(directory)} --if-missing --nodes ${list}${names}" once for the cluster, copy ${file} and ${path(ACCESS_FILE)} here, and add "--tls ${file}".`
      : `Run "mufakat certs issue ${nodeId} --dir ${shellWord(directory)} --names ${nodes.get(nodeId)?.host ?? "HOST"}" where the CA's key is, copy ${file} here, and add "--tls ${file} --token-file FILE" with an admin token.`;
  return new StartError(
    `${cause}, which needs TLS and tokens. ${steps} Commands then need "--ca ${path("ca.pem")} --token-file ${path("admin.token")}". ` +
      "Or use a loopback address, or add --insecure if the network is trusted.",
  );
}

function readOutsideFiles(settings: NodeSettings): SecurityConfiguration["outsideFiles"] {
  const cert = pathOf(settings, "clientCert");
  const key = pathOf(settings, "clientKey");
  if (cert !== undefined && key !== undefined) return { cert, key };
  if (cert === key) return undefined;
  throw new StartError("--client-cert and --client-key belong together: give both, or neither.");
}

function checkClientPort(
  settings: NodeSettings,
  { clientTls, tlsPort, tlsFile, outsideFiles }: SecurityConfiguration,
): void {
  if (clientTls === "off") {
    if (tlsPort === undefined && outsideFiles === undefined) return;
    const unused = settings.source(tlsPort === undefined ? "clientCert" : "tlsPort");
    throw new StartError(`${unused} is set, but TLS for clients is off: set --client-tls to accept or require.`);
  }
  if (tlsFile === undefined && outsideFiles === undefined) {
    throw new StartError(
      'TLS for clients needs a certificate: give --tls with a file from "mufakat init", or --client-cert and --client-key.',
    );
  }
  if (clientTls === "accept" && tlsPort === undefined) {
    throw new StartError(
      `${settings.source("clientTls")} is accept, which serves TLS on a second port: add one, such as --tls-port 8443.`,
    );
  }
  const { port } = listenAddress(settings.find("listen"));
  if (tlsPort !== undefined && (port === 0 || port === tlsPort)) {
    throw new StartError(`${settings.source("tlsPort")} is a second port: give --listen another fixed port.`);
  }
}

function joinTokenOf(settings: NodeSettings, environment: Environment): SecurityConfiguration["joinToken"] {
  const path = pathOf(settings, "tokenFile");
  if (path !== undefined) return () => readTokenFile(path);
  const variable = findVariable(environment, "MUFAKAT_TOKEN");
  return variable && (() => checkToken(variable.text, variable.source));
}

/** Returns the file with the local node's CA, if its settings put TLS on its client port. */
export function localTlsFile(settings: NodeSettings): string | undefined {
  const isExposed = !settings.value("insecure") && !isLoopback(listenAddress(settings.find("listen")).host);
  const step = settings.value("clientTls") ?? (isExposed ? "require" : "off");
  const path = step === "require" ? tlsFileOf(settings, settings.value("id")) : undefined;
  // Check that the file exists: the node may run without TLS because of an `--insecure` flag, which this process cannot
  // see.
  return path !== undefined && existsSync(path) ? tlsPaths(path).ca : undefined;
}

/** Resolves `--secrets`, which names the node's key file or a directory that may lack it. */
export function findSecrets(settings: NodeSettings): { readonly path: string; readonly isAbsent: boolean } | undefined {
  const given = settings.value("secrets") || undefined;
  if (given === undefined) return undefined;
  const name = secretsFile(settings.value("id"));
  try {
    return { path: join(given, name), isAbsent: !readdirSync(given).includes(name) };
  } catch {
    // It is not a readable directory. Reading it as a file reports any fault.
    return { path: given, isAbsent: false };
  }
}

function tlsFileOf(settings: NodeSettings, nodeId: string): string | undefined {
  return pathOf(settings, "tls") ?? beside(findSecrets(settings)?.path, tlsFileName(nodeId));
}

function pathOf(settings: NodeSettings, name: keyof typeof nodeSettings): string | undefined {
  return settings.find(name)?.text || undefined;
}

/**
 * Returns `path`. If that does not exist, but the directory of `--tls` has a file of the same name, returns that file.
 */
function orInside(path: string | undefined, tls: string | undefined): string | undefined {
  if (path === undefined || tls === undefined || existsSync(path)) return path;
  const inside = join(tls, basename(path));
  return existsSync(inside) ? inside : path;
}

/**
 * Warns if {@link orInside} has ignored a file whose contents differ from the one in use. The ignored file may belong
 * to another cluster.
 */
export function passedOverFiles(settings: NodeSettings, security: SecurityConfiguration): string[] {
  const tls = pathOf(settings, "tls");
  if (tls === undefined || security.tokens === "off") return [];
  return (["access", "sqsKey"] as const).flatMap((name) => {
    const used = security[`${name}File`];
    if (used === undefined || pathOf(settings, name) !== undefined) return [];
    const inside = join(tls, basename(used));
    if (!differ(used, inside)) return [];
    return [`${inside} is ignored, because ${used} comes first and differs: choose one with --${kebabCase(name)}.`];
  });
}

function differ(path: string, other: string): boolean {
  try {
    return Buffer.compare(readFileWithin(other, MAX_KEY_FILE_BYTES), readFileWithin(path, MAX_KEY_FILE_BYTES)) !== 0;
  } catch {
    // Usually one of the two files does not exist. If the one in use is unreadable, the start reports that.
    return false;
  }
}

function beside(path: string | undefined, name: string): string | undefined {
  return path === undefined ? undefined : join(dirname(path), name);
}
