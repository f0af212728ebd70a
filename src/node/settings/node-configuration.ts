import { resolve } from "node:path";
import { formatHostPort, type HostPort, isLoopback, isWildcard } from "../../api/text/addresses.ts";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { NodeConfiguration } from "../server/assembly/configuration.ts";
import type { SecurityConfiguration } from "../server/plumbing/base/configuration.ts";
import { AllowedTargets } from "../server/features/push/allowed-targets.ts";
import { hasNodeData } from "../server/assembly/startup/data-survey.ts";
import {
  checkName,
  droppedUrlParts,
  isLoopbackUrl,
  listenAddress,
  parseClientUrls,
  parseHostPort,
  parsePeers,
  parseUrls,
  peerPortOf,
  splitList,
} from "./addresses.ts";
import { variableName } from "./setting.ts";
import { type LogFormat, type LogLevel, nodeSettings } from "./definitions.ts";
import { genesisMembers, keyNotices, readLedger } from "./ledger.ts";
import { loadSettings } from "./load-settings.ts";
import { passedOverFiles, readSecurity } from "./security.ts";
import { type Environment, findVariable, type NodeSettings, type SettingFlags } from "./settings.ts";
import { readCache, readQueueRedis } from "./stores.ts";
import { readTraceExport } from "./trace-export.ts";
import { checkWorkingDirectory } from "./working-directory.ts";
import { isPresent } from "../../api/text/read-file.ts";
import { unusedNodeSettings } from "./unused-settings.ts";
import {
  misplacedVariables,
  refuseMistakenVariables,
  refuseOtherDataDirectory,
  unknownVariables,
} from "./variables.ts";
import { replicaCountOf } from "../../core/kernel/replica-count.ts";

/** The flags of `serve` that configure the node. */
export type NodeFlags = SettingFlags<typeof nodeSettings> & { readonly config?: string | undefined };

export interface CheckedConfiguration {
  readonly configuration: NodeConfiguration;
  readonly settings: NodeSettings;
  /** The file that settings came from, if one was named. */
  readonly configurationFile: string | undefined;
  /** If undefined, the format depends on whether standard output is a terminal. */
  readonly logFormat: LogFormat | undefined;
  readonly logLevel: LogLevel;
  readonly stopWaitMs: number;
  /** Warnings for the operator. They do not prevent the start. */
  readonly notices: readonly string[];
}

/** With fewer heartbeats per election timeout, network jitter would trigger elections. */
const MINIMUM_HEARTBEATS_PER_ELECTION = 3;

/**
 * Builds and validates a node's configuration. See {@link Settings} for the precedence of sources.
 *
 * @throws {StartError} at the first invalid value, with a message that says what to change
 */
export function nodeConfiguration(flags: NodeFlags, environment: Environment): CheckedConfiguration {
  const { settings, configurationFile } = loadSettings("serve", flags, environment);
  const nodeId = readNodeId(settings);
  const cluster = settings.find("cluster");
  const clusterName = cluster === undefined ? undefined : checkName(cluster.text, cluster.source);
  const replicas = settings.value("queueReplicas");
  const fields = settings.fields();
  const listen = listenAddress(settings.find("listen"));
  const peerListen = readPeerListen(settings, listen);
  const { genesis, ...ledger } = readLedger(settings, nodeId, [listen, peerListen]);
  const members = readMembers(settings, nodeId) ?? genesisMembers(genesis, nodeId, settings);
  if (members !== undefined) checkMembers(members, nodeId, peerListen, settings);
  const data = dataDirectoryOf(settings);
  if (data === "" || data.includes("\0")) {
    throw new StartError(`${settings.source("data")} must be the path of a directory.`);
  }
  checkWorkingDirectory(data);
  // A node that already has its data there must be able to restart, and gets a warning.
  const mistake = mistakenDataPath(data);
  if (mistake !== undefined && !hasNodeData(data)) throw new StartError(mistake);
  const advertise = readAdvertise(settings, listen, members?.get(nodeId));
  const peerHost = isWildcard(peerListen.host) ? advertise.host : peerListen.host;
  const peerAddress = members?.get(nodeId) ?? { host: peerHost, port: peerListen.port };
  const opened = beyondLoopback(listen, peerListen, members, settings);
  const cause = fields.insecure ? undefined : opened;
  const exposure = cause === undefined ? undefined : { cause, nodes: members ?? new Map([[nodeId, peerAddress]]) };
  const security = readSecurity(settings, nodeId, exposure, environment);
  const traces = readTraceExport(settings.find("otlpEndpoint"), environment);
  const configuration: NodeConfiguration = {
    ...fields,
    nodeId,
    clusterName,
    ...(replicas !== undefined && { queueReplicas: replicaCountOf(replicas) }),
    listen,
    peerListen,
    advertise,
    hostNames: readHosts(settings),
    published: readPublished(settings),
    sqsUrl: readSqsUrl(settings),
    peerAddress,
    members,
    join: readJoin(settings, security),
    dataDirectory: data,
    redis: readQueueRedis(settings, environment),
    cache: readCache(settings, environment),
    pushTo: readPushTo(settings, opened === undefined && security.tokens === "off"),
    ...ledger,
    security,
    ...(settings.find("holdLevel") !== undefined && { holdLevel: settings.value("holdLevel") }),
    ...(traces.url !== undefined && { tracesUrl: traces.url }),
  };
  checkTimes(configuration, settings);
  checkVariables(configuration, settings, environment);
  checkAccessFile(configuration, settings);
  return {
    configuration,
    settings,
    configurationFile,
    logFormat: settings.value("logFormat"),
    logLevel: settings.value("logLevel"),
    stopWaitMs: settings.value("stopWait") * 1000,
    notices: [
      ...notices(configuration, settings, environment),
      ...keyNotices(genesis, nodeId, settings),
      ...passedOverFiles(settings, security),
      ...traces.notices,
    ],
  };
}

export function quorum(nodes: number): number {
  return Math.floor(nodes / 2) + 1;
}

/** @throws {StartError} */
export function readNodeId(settings: NodeSettings): string {
  return checkName(settings.value("id"), settings.source("id"));
}

export function dataDirectoryOf(settings: NodeSettings): string {
  return settings.value("data") ?? `.mufakat/${settings.value("id")}`;
}

function readPeerListen(settings: NodeSettings, listen: HostPort): HostPort {
  const setting = settings.find("peerListen");
  if (setting !== undefined) return parseHostPort(setting.text, setting.source);
  return { host: listen.host, port: peerPortOf(listen.port, settings.source("listen")) };
}

function readAdvertise(settings: NodeSettings, listen: HostPort, self: HostPort | undefined): HostPort {
  const setting = settings.find("advertise");
  if (setting !== undefined) {
    const address = parseHostPort(setting.text, setting.source);
    if (!isWildcard(address.host)) return address;
    throw new StartError(`${setting.source} must be an address that others can dial, not ${setting.text}.`);
  }
  if (!isWildcard(listen.host)) return listen;
  return { host: self?.host ?? "127.0.0.1", port: listen.port };
}

function readHosts(settings: NodeSettings): string[] | undefined {
  const setting = settings.findNonEmpty("hosts");
  if (setting === undefined) return undefined;
  const names = splitList(setting.text);
  const odd = names.find((name) => !/^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?\.?$/.test(name));
  if (odd === undefined) return names;
  throw new StartError(`${setting.source} must be names without ports, such as locks.example.com, not "${odd}".`);
}

function readSqsUrl(settings: NodeSettings): string | undefined {
  const setting = settings.findNonEmpty("sqsUrl");
  if (setting === undefined) return undefined;
  const url = URL.parse(setting.text);
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`) return url.origin;
  throw new StartError(`${setting.source} must be a URL without a path, such as https://queues.example.com.`);
}

/** The list may name nodes that have not joined yet, so two entries may have the same address. */
function readPublished(settings: NodeSettings): Map<string, HostPort> | undefined {
  const setting = settings.findNonEmpty("published");
  if (setting === undefined) return undefined;
  return new Map(
    splitList(setting.text).flatMap((text) => {
      if (text.includes("=")) return [...parsePeers({ ...setting, text })];
      throw new StartError(`${setting.source} must list ID=HOST:PORT, such as node1=127.0.0.1:8001, not "${text}".`);
    }),
  );
}

function readJoin(settings: NodeSettings, { clientTls, joinToken }: SecurityConfiguration): string | undefined {
  const setting = settings.find("join");
  if (setting === undefined) return undefined;
  const urlsWith = (isSecure: boolean): string[] =>
    parseUrls(setting.text, setting.source, isSecure ? "https" : "http");
  // A token leaves the machine without TLS only if the address says http://.
  const exposesToken =
    joinToken !== undefined && urlsWith(true).some((url) => url.startsWith("https:") && !isLoopbackUrl(url));
  const urls = urlsWith(clientTls === "require" || exposesToken);
  if (new Set(urls.map((url) => url.startsWith("https:"))).size === 1) return urls.join(",");
  throw new StartError(`${setting.source} mixes http and https: give all addresses the same scheme.`);
}

function readMembers(settings: NodeSettings, nodeId: string): Map<string, HostPort> | undefined {
  const setting = settings.find("peers");
  if (setting === undefined) return undefined;
  const members = setting.source === "ALL_NODES" ? parseClientUrls(setting, nodeId) : parsePeers(setting);
  if (members.size > limits.maxNodes) {
    throw new StartError(`${setting.source} lists ${members.size} nodes: a cluster has at most ${limits.maxNodes}.`);
  }
  // A node that joined later finds its cluster in its data directory.
  if (!members.has(nodeId) && settings.find("join") === undefined && !hasNodeData(dataDirectoryOf(settings))) {
    const ids = [...members.keys()].join(", ");
    throw new StartError(
      `${setting.source} does not list this node ${nodeId}, and it has no data: give --join or MUFAKAT_JOIN to join a running cluster. For a new cluster, add it to the list, or set --id to one of ${ids}.`,
    );
  }
  return members;
}

/** Rejects a peer list that gives this node a port it does not listen on: the node could never join. */
function checkMembers(
  members: ReadonlyMap<string, HostPort>,
  nodeId: string,
  peerListen: HostPort,
  settings: NodeSettings,
): void {
  const self = members.get(nodeId);
  if (self === undefined || self.port === peerListen.port || settings.find("peerListen") !== undefined) return;
  const source = settings.source("peers");
  throw new StartError(
    `${source} has ${nodeId} at ${formatHostPort(self)}, but it would listen for peers on ${formatHostPort(peerListen)}: ` +
      `give --peer-listen ${formatHostPort({ host: peerListen.host, port: self.port })}, or change ${source}.`,
  );
}

/** Describes the first address that other machines can reach, if there is one. */
function beyondLoopback(
  listen: HostPort,
  peerListen: HostPort,
  members: ReadonlyMap<string, HostPort> | undefined,
  settings: NodeSettings,
): string | undefined {
  for (const [name, address] of [
    ["listen", listen],
    ["peerListen", peerListen],
  ] as const) {
    if (isLoopback(address.host)) continue;
    return `${settings.source(name)} opens ${formatHostPort(address)} to other machines`;
  }
  for (const [id, address] of members ?? []) {
    if (isLoopback(address.host)) continue;
    return `${settings.source("peers")} has ${id} on another machine, ${formatHostPort(address)}`;
  }
  return undefined;
}

function checkTimes({ heartbeatIntervalMs, electionTimeoutMs }: NodeConfiguration, settings: NodeSettings): void {
  const minimum = heartbeatIntervalMs * MINIMUM_HEARTBEATS_PER_ELECTION;
  if (electionTimeoutMs >= minimum) return;
  throw new StartError(
    `${settings.source("electionTimeoutMs")} is ${electionTimeoutMs} and must be at least three heartbeats: ` +
      `set it to ${minimum} or more, or lower ${settings.source("heartbeatMs")}, which is ${heartbeatIntervalMs}.`,
  );
}

function checkVariables(configuration: NodeConfiguration, settings: NodeSettings, environment: Environment): void {
  const { dataDirectory, redis, cache } = configuration;
  const hasData = hasNodeData(dataDirectory);
  const address = redis ?? (cache?.behind?.type === "redis" ? cache.behind.address : undefined);
  const storedAt = hasData ? { data: resolve(dataDirectory), redis: address?.shown } : {};
  refuseMistakenVariables(environment, riskyDefaults(configuration, settings), storedAt);
  const data = settings.find("data");
  if (data !== undefined && !hasData) refuseOtherDataDirectory(environment, data);
}

/** The settings that are not set, and without which this node may be less safe than its operator meant it to be. */
function riskyDefaults({ dataDirectory, security, redis, cache }: NodeConfiguration, settings: NodeSettings): string[] {
  const names = [
    ...(["data", "holdLevel"] as const),
    ...(["peerTls", "clientTls", "tokens"] as const).filter((step) => security?.[step] !== "require"),
    // Without both, the node would create a cluster of its own.
    ...(hasNodeData(dataDirectory) ? [] : (["peers", "join"] as const)),
    ...(redis !== undefined || cache?.behind?.type === "redis" ? (["redis"] as const) : []),
  ];
  return names.filter((name) => settings.find(name) === undefined);
}

/** An access file looks like protection, but on loopback it turns nothing on. */
function checkAccessFile({ security, insecure }: NodeConfiguration, settings: NodeSettings): void {
  const access = settings.findNonEmpty("access");
  if (access === undefined || insecure || security?.tokens !== "off" || settings.find("tokens") !== undefined) return;
  throw new StartError(
    `${access.source} is set, but on loopback a node checks no tokens by default: add --tokens require, or --tokens off.`,
  );
}

/** Says how the path of the data directory differs from what was evidently meant, if it does. */
function mistakenDataPath(path: string): string | undefined {
  if (/\s#/.test(path)) return `The data directory is "${path}": a comment in an environment file needs its own line.`;
  if (!/^~(?:\/|$)/.test(path)) return undefined;
  return 'The data directory is a folder named "~" in the working directory: only a shell expands ~, and not after "=". Give the full path.';
}

function storeNotices(
  { redis, cache, members, nodeId }: NodeConfiguration,
  settings: NodeSettings,
  environment: Environment,
): string[] {
  if (redis === undefined) {
    if (cache?.behind?.type === "redis" || settings.find("redis") !== undefined) return [];
    const named = ["REDIS_HOST", "REDIS_PORT"].find((name) => findVariable(environment, name) !== undefined);
    if (named === undefined) return [];
    return [`${named} is set but unused: add --queue-store redis to store queues in Redis.`];
  }
  const hasOthers = [...(members ?? [])].some(([id, { host }]) => id !== nodeId && !isLoopback(host));
  if (!hasOthers || !isLoopback(redis.options.host)) return [];
  return [`${redis.shown} is a loopback address, but nodes on other machines must use the same Redis.`];
}

/** The variables that configure one node. `up` does not pass them to its children. */
export const nodeVariables: readonly string[] = [
  ...Object.keys(nodeSettings).map(variableName),
  ...Object.values(nodeSettings).flatMap((definition) => ("alias" in definition ? [definition.alias] : [])),
];

function joinNotices({ join, peerListen, peerAddress }: NodeConfiguration): string[] {
  if (join === undefined || !isWildcard(peerListen.host) || !isLoopback(peerAddress.host)) return [];
  if (splitList(join).every(isLoopbackUrl)) return [];
  return [
    `This node tells its peers to dial ${formatHostPort(peerAddress)}, which other machines cannot reach: give --advertise.`,
  ];
}

function notices(configuration: NodeConfiguration, settings: NodeSettings, environment: Environment): string[] {
  const said: string[] = [];
  const nodes = configuration.members?.size ?? 1;
  const { ledger } = configuration;
  // An even count makes sense with a ledger: four nodes tolerate one Byzantine node.
  if (nodes % 2 === 0 && ledger === undefined) {
    said.push(`${nodes} nodes survive no more failures than ${nodes - 1} would: an odd number is better.`);
  }
  if (ledger?.exposedSecrets !== undefined) {
    said.push(`Other users of this machine can read this node's key: chmod 600 ${ledger.exposedSecrets}.`);
  }
  const self = configuration.members?.get(configuration.nodeId);
  if (self !== undefined && !isLoopback(self.host) && isLoopback(configuration.peerListen.host)) {
    said.push(
      `Peers are told to dial ${formatHostPort(self)}, but this node listens for them on loopback: ` +
        `give --peer-listen 0.0.0.0:${self.port} unless something forwards that port.`,
    );
  }
  const mistake = mistakenDataPath(configuration.dataDirectory);
  if (mistake !== undefined) said.push(mistake);
  const behind = configuration.cache?.behind;
  if (behind?.type === "url" && /\{(?!key\})\w+\}/.test(behind.url)) {
    said.push(`${settings.source("cacheOrigin")} has an unknown placeholder: only {key} is replaced.`);
  }
  const sqsKey = settings.find("sqsKey");
  if (sqsKey?.text && configuration.security?.tokens !== "off" && !isPresent(sqsKey.text)) {
    said.push(
      `${sqsKey.source} names ${sqsKey.text}, which does not exist: SQS clients need session tokens without it.`,
    );
  }
  return [
    ...said,
    ...joinNotices(configuration),
    ...droppedUrlParts(settings.find("join")),
    ...storeNotices(configuration, settings, environment),
    ...unusedNodeSettings(settings, configuration),
    ...misplacedVariables("serve", environment),
    ...unknownVariables(environment),
  ];
}

/**
 * @param isLocal whether the cluster is on loopback and has no tokens
 * @returns undefined if the node may not push
 * @throws {StartError}
 */
function readPushTo(settings: NodeSettings, isLocal: boolean): AllowedTargets | undefined {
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
