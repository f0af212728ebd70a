import { formatHostPort } from "../../api/text/addresses.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { NodeConfiguration } from "../../node/server/assembly/configuration.ts";
import { checkStart } from "../../node/server/assembly/startup/check-start.ts";
import type { StartPlan } from "../../node/server/assembly/startup/cluster-bootstrap.ts";
import { DEFAULT_CACHE, NO_SECURITY } from "../../node/server/plumbing/base/configuration.ts";
import type { RedisProbe, RedisProbes } from "../../node/server/features/queues/redis/probe.ts";
import type { RunningNode } from "../../node/server/assembly/running-node.ts";
import { CliError, supervised } from "../support/cli-error.ts";
import { nodeSettings } from "../../node/settings/definitions.ts";
import { configFlag, flagsOf, SETTINGS_HELP } from "../support/definition/setting-flags.ts";
import { loadSettings } from "../../node/settings/load-settings.ts";
import {
  type CheckedConfiguration,
  nodeConfiguration,
  type NodeFlags,
  quorum,
} from "../../node/settings/node-configuration.ts";
import type { CliContext } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { supervisedFlag, switchFlag } from "../support/definition/flags.ts";
import { createLogger } from "./serve/log.ts";
import { Reloader } from "./serve/reload.ts";
import { command, type CommandContext } from "../support/definition/command.ts";
import { primariesText } from "./status/redis.ts";
import { plain } from "../support/streams/output.ts";
import { platform } from "../../node/io/platform.ts";

type ServeFlags = NodeFlags & { readonly supervised: boolean };

/** Shutdown is abandoned after this long. That is safe because everything acknowledged is already durable. */
const STOP_DEADLINE_MS = 10_000;

export const serveCommand = command({
  brief: "Run one node",
  details: [
    "Runs in the foreground until SIGTERM or Ctrl-C starts a graceful shutdown. Once the node has data, its log determines the members: " +
      "--peers only updates their addresses, and --join can stay set. It refuses to start if they refer to " +
      "another cluster, or if it was removed or wiped.",
    "With --stop-wait, SIGTERM takes effect only once the cluster keeps its majority without this node.",
    "SIGHUP reloads the certificates and the log settings, and logs which other changes need a restart.",
    SETTINGS_HELP,
  ],
  json:
    "the log; with --check, {node_id, cluster, cluster_state, listen, peer_listen, advertise, data, members, " +
    "quorum, peer_tls, client_tls, tokens, configuration_file, notices, …}",
  exitCodes: "0 stopped, 1 the node failed, 75 cannot start yet (port in use, disk full), 78 invalid configuration",
  flags: {
    ...flagsOf(nodeSettings),
    config: configFlag,
    check: switchFlag("Validate the settings and their files, print the configuration and exit"),
    supervised: supervisedFlag,
  },
  checksVariables: true,
  async run(context) {
    const checked = nodeConfiguration(context.flags, context.environment);
    if (context.flags.check) {
      const { plan, probes, warnings } = await checkStart(checked.configuration);
      const report = { ...checked, notices: [...checked.notices, ...warnings], plan, probes };
      context.print(checkJson(report), checkText(report));
      if (!context.json)
        context.process.stderr.write(report.notices.map((notice) => plain`mufakat: ${notice}\n`).join(""));
      const unhealthy = [probes.queues, probes.cache].find((probe) => probe?.state === "unhealthy");
      if (unhealthy !== undefined) throw new StartError(unhealthy.detail);
      return;
    }
    await supervised(() => serve(context, checked));
  },
});

async function serve(context: CommandContext<ServeFlags>, checked: CheckedConfiguration): Promise<void> {
  const { flags } = context;
  const { configuration, configurationFile, logFormat, logLevel, notices, stopWaitMs } = checked;
  const { stdout } = context.process;
  const log = createLogger({
    format: logFormat,
    defaultFormat: stdout.isTTY === true && !context.json ? "text" : "json",
    level: logLevel,
    nodeId: configuration.nodeId,
    write: (line) => stdout.write(line),
  });
  if (configurationFile !== undefined) log.info({ file: configurationFile }, "configured");
  for (const notice of notices) log.warn({}, notice);
  // Skip the warning for the nodes of `up`, which is meant for development on every platform.
  if (platform.caveat !== undefined && !flags.supervised) log.warn({}, platform.caveat);
  const reloader = new Reloader(checked, () => loadSettings("serve", flags, context.environment).settings, log);
  let node: RunningNode | undefined;
  // Subscribe first, so that a signal during startup is not lost.
  const stopRequests = watchStopRequests(context, flags.supervised, () => reloader.reload(node));
  const starting = new AbortController();
  void stopRequests.reason.then(() => starting.abort(stopRequests));
  try {
    node = await context.startNode(configuration, log, starting.signal);
    log.info({ address: formatHostPort(node.address), peers: formatHostPort(node.peerAddress) }, "listening");
    const failure = await runUntilStop(node, stopRequests, stopWaitMs);
    if (failure instanceof Error) {
      await stopWithin(node);
      throw failure instanceof StartError ? failure : nodeFailure(failure);
    }
    log.info({ because: failure }, "stopping");
    if (!(await stopWithin(node))) log.warn({ deadlineMs: STOP_DEADLINE_MS }, "shutdown timed out");
    log.info({}, "stopped");
    context.process.exitCode = exitCode.ok;
  } catch (error) {
    // The node was stopped while waiting to join a cluster.
    if (error !== stopRequests) throw error;
    log.info({}, "stopped");
    context.process.exitCode = exitCode.ok;
  } finally {
    stopRequests.end();
  }
}

function nodeFailure(cause: Error): CliError {
  return new CliError("node_failed", `the node failed: ${cause.message}`, { cause });
}

interface StopRequests {
  /** Resolves at the first request to stop, with its reason. */
  readonly reason: Promise<string>;
  /** Like `reason`, but ignores SIGTERM. A repeated SIGTERM is not urgent, because container runtimes may repeat it. */
  readonly urgentReason: Promise<string>;
  end(): void;
}

function watchStopRequests(context: CliContext, supervised: boolean, reload: () => void): StopRequests {
  const first = Promise.withResolvers<string>();
  const urgent = Promise.withResolvers<string>();
  const requestStop = (reason: string): void => {
    first.resolve(reason);
    if (reason !== "SIGTERM") urgent.resolve(reason);
  };
  const ends = [
    context.signals.subscribe(requestStop),
    context.signals.onHangup(reload, () => requestStop("the terminal was closed")),
  ];
  if (supervised) void context.endOfInput().then(() => requestStop("its supervisor exited"));
  return { reason: first.promise, urgentReason: urgent.promise, end: () => ends.forEach((end) => end()) };
}

/** @returns the node's failure, or the reason to stop it now */
async function runUntilStop(
  node: RunningNode,
  stopRequests: StopRequests,
  stopWaitMs: number,
): Promise<Error | string> {
  const reason = await Promise.race([node.failed, stopRequests.reason]);
  if (reason !== "SIGTERM" || stopWaitMs === 0) return reason;
  return Promise.race([node.failed, stopRequests.urgentReason, node.waitToStop(stopWaitMs).then(() => reason)]);
}

/** @returns false if the node had not stopped by the deadline */
async function stopWithin(node: RunningNode): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(() => resolve(false), STOP_DEADLINE_MS);
  const stopped = node.stop().then(() => true);
  try {
    return await Promise.race([stopped, promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** What `serve --check` found. */
interface CheckReport extends CheckedConfiguration {
  readonly plan: StartPlan;
  readonly probes: RedisProbes;
}

function checkText({ configuration, configurationFile, plan, probes }: CheckReport): string {
  const { nodeId, security = NO_SECURITY } = configuration;
  const { members } = plan;
  const needed = quorum(members.size);
  const lines = [
    `node      ${nodeId}`,
    `cluster   ${plan.clusterName}`,
    `start     ${startText(configuration, plan)}`,
    `clients   ${formatHostPort(configuration.listen)}, advertised as ${formatHostPort(configuration.advertise)}`,
    `peers on  ${formatHostPort(configuration.peerListen)}`,
    `security  --peer-tls ${security.peerTls}, --client-tls ${security.clientTls}, --tokens ${security.tokens}`,
    `data      ${configuration.dataDirectory}`,
    `queues    ${queuesText(configuration, probes.queues)}`,
    `cache     ${cacheText(configuration, probes.cache)}`,
    ...(configurationFile === undefined ? [] : [`file      ${configurationFile}`]),
    ...[...members].map(([id, address], index) => {
      const self = id === nodeId ? " (this node)" : "";
      return `${index === 0 ? "members " : "        "}  ${id} ${formatHostPort(address)}${self}`;
    }),
    `quorum    ${needed} of ${members.size}: ${survives(members.size - needed)}`,
    // With up to four nodes, all subsystems survive the same number of failures.
    ...(members.size > 4
      ? ["          That holds for locks and the cache. Queues and the ledger may survive fewer: see `mufakat status`."]
      : []),
  ];
  return `${lines.join("\n")}\n`;
}

function cacheText({ cache = DEFAULT_CACHE }: NodeConfiguration, probe: RedisProbe | undefined): string {
  const size = `${cache.maxBytes / 2 ** 20} MiB`;
  switch (cache.behind?.type) {
    case undefined:
      return `${size}, no backend`;
    case "redis":
      return `${size}, written through to ${probed(cache.behind.address.shown, probe)}`;
    case "url":
      return `${size}, backed by a read-only origin`;
    case "file":
      return `${size}, backed by ${cache.behind.path} (read-only)`;
  }
}

function queuesText({ redis }: NodeConfiguration, probe: RedisProbe | undefined): string {
  return redis === undefined ? "embedded" : `in ${probed(redis.shown, probe)}`;
}

function probed(shown: string, probe: RedisProbe | undefined): string {
  switch (probe?.state) {
    case undefined:
      return shown;
    case "healthy":
      return `${shown}: ${probe.detail}${probe.found === undefined ? "" : `; ${primariesText(probe.found)}`}`;
    case "away":
      return `${shown}, which is unreachable: ${probe.detail}`;
    case "unhealthy":
      return `${shown}, which is unsuitable`;
  }
}

function startText({ join = "" }: NodeConfiguration, { state }: StartPlan): string {
  switch (state) {
    case "new":
      return "creates a cluster with these members";
    case "exists":
      return "resumes from its data directory";
    case "joins":
      return `joins the cluster of ${join}`;
    case "awaited":
      return `keeps trying to join through ${join}, which is not answering`;
  }
}

function survives(failures: number): string {
  if (failures === 0) return "no node may fail";
  return failures === 1 ? "one node may fail" : `${failures} nodes may fail`;
}

function checkJson({ configuration, configurationFile, notices, plan, probes }: CheckReport): object {
  const members = Object.fromEntries([...plan.members].map(([id, at]) => [id, formatHostPort(at)]));
  const { peerTls, clientTls, tokens } = configuration.security ?? NO_SECURITY;
  return {
    node_id: configuration.nodeId,
    cluster: plan.clusterName,
    cluster_state: plan.state,
    listen: formatHostPort(configuration.listen),
    peer_listen: formatHostPort(configuration.peerListen),
    advertise: formatHostPort(configuration.advertise),
    data: configuration.dataDirectory,
    members,
    quorum: quorum(plan.members.size),
    heartbeat_ms: configuration.heartbeatIntervalMs,
    election_timeout_ms: configuration.electionTimeoutMs,
    queue_store: configuration.redis?.shown ?? "embedded",
    cache_mib: (configuration.cache ?? DEFAULT_CACHE).maxBytes / 2 ** 20,
    cache_behind: configuration.cache?.behind?.type ?? null,
    ...(probes.queues && { redis: probes.queues }),
    ...(probes.cache && { cache_redis: probes.cache }),
    insecure: configuration.insecure,
    peer_tls: peerTls,
    client_tls: clientTls,
    tokens,
    configuration_file: configurationFile ?? null,
    notices,
  };
}
