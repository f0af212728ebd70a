import { memoryLimitBytes } from "../../node/server/plumbing/memory/limit.ts";
import { surveyData } from "../../node/server/assembly/startup/data-survey.ts";
import { supervised } from "../support/cli-error.ts";
import { clusterSettings } from "../../node/settings/definitions.ts";
import { configFlag, flagsOf, SETTINGS_HELP } from "../support/definition/setting-flags.ts";
import { loadSettings } from "../../node/settings/load-settings.ts";
import type { Environment } from "../../node/settings/settings.ts";
import { readCache, readQueueRedis } from "../../node/settings/stores.ts";
import type { CliContext } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { programName } from "../support/streams/output.ts";
import { UpConsole } from "./up/console.ts";
import { checkPortsAreFree, type ClusterPlan, planCluster, withLedger } from "./up/plan.ts";
import { findLeader, greeting, readyLine } from "./up/readiness.ts";
import { type CacheSeed, readSeed, seedCache } from "./up/seed-cache.ts";
import { Cluster } from "./up/supervisor.ts";
import { forwardWarnings, nodeEnvironment, refuseProtection } from "./up/forward.ts";
import { command, type CommandContext, warningLine } from "../support/definition/command.ts";
import { supervisedFlag } from "../support/definition/flags.ts";

const LEADER_POLL_MS = 100;
const NO_LEADER_WARNING_MS = 15_000;
/** How long `up` waits for all nodes. A majority could already serve, but the user may try any node first. */
const ALL_NODES_WAIT_MS = 3_000;
/** One Ctrl-C can arrive twice: from the terminal, and forwarded by npm or npx. */
const SAME_SIGNAL_MS = 250;

export const upCommand = command({
  brief: "Run a whole cluster on this machine",
  details: [
    "Runs the nodes as child processes on 127.0.0.1, shows their logs and restarts any that crash. Client " +
      "ports count up from --port, and peer ports are 1000 higher. Ctrl-C or SIGTERM stops all nodes, " +
      "and SIGHUP is passed on to them.",
    "Raising --nodes adds members to an existing cluster. Lowering it only starts fewer of them and does not " +
      'shrink the quorum: use "mufakat cluster remove". A node that lost its data waits for "mufakat cluster ' +
      "replace\". The first start writes the ledger's keys and genesis.json to --data; nodes added later are not " +
      "validators.",
    SETTINGS_HELP,
  ],
  json:
    "one line when ready, {leader, term, data, nodes: [{node_id, url, process_id}]}, with logs on standard " + "error",
  exitCodes: "0 stopped, 75 cannot start yet (port in use, disk full), 78 invalid configuration",
  flags: {
    ...flagsOf(clusterSettings),
    config: configFlag,
    supervised: supervisedFlag,
  },
  checksVariables: true,
  async run(context) {
    const { settings } = loadSettings("up", context.flags, context.environment);
    refuseProtection(context.environment);
    // Print warnings even with --json. Standard error then carries the nodes' logs, so no script parses it.
    for (const text of forwardWarnings(settings, context.environment)) context.process.stderr.write(warningLine(text));
    readQueueRedis(settings, context.environment);
    const { behind } = readCache(settings, context.environment);
    const file = settings.find("cacheSeed");
    const seed = file === undefined || behind !== undefined ? new Map<string, Uint8Array>() : readSeed(file);
    if (file !== undefined && behind !== undefined) {
      const reason = "the cache has a backend";
      context.process.stderr.write(`mufakat: ${file.source} is not written into the cache: ${reason}.\n`);
    }
    const plan = planCluster(settings, surveyData, memoryLimitBytes());
    const children = { environment: nodeEnvironment(settings, context.environment), seed };
    await supervised(async () => {
      await checkPortsAreFree(plan.nodes.flatMap((node) => [node.port, node.peerPort]));
      await runCluster(
        context,
        withLedger(plan, settings.value("cluster")),
        children,
        new UpConsole(context, plan.logFormat, context.json),
      );
    });
    context.process.exitCode = exitCode.ok;
  },
});

/** Runs until a stop signal arrives. Throws if the cluster cannot start. */
async function runCluster(
  context: CommandContext<{ readonly supervised: boolean }>,
  plan: ClusterPlan,
  { environment, seed }: { readonly environment: Environment; readonly seed: CacheSeed },
  output: UpConsole,
): Promise<void> {
  const cluster = new Cluster(plan, context.selfCommand, environment, output);
  let stopRequestedAtMs: number | undefined;
  const stopRequested = Promise.withResolvers<void>();
  const stop = (cause: string): void => {
    if (stopRequestedAtMs !== undefined) return;
    stopRequestedAtMs = performance.now();
    output.own(cause);
    stopRequested.resolve();
  };
  const unsubscribe = context.signals.subscribe((signal) => {
    if (stopRequestedAtMs === undefined) stop(`${signal}: stopping all nodes; repeat to kill them`);
    else if (performance.now() - stopRequestedAtMs > SAME_SIGNAL_MS) {
      output.own("killing all nodes");
      cluster.kill();
    }
  });
  const reload = (): void => {
    output.own('SIGHUP: passing it on to the nodes; changed settings of "up" need a restart');
    cluster.reload();
  };
  const endHangups = context.signals.onHangup(reload, () => stop("the terminal was closed: stopping all nodes"));
  if (context.flags.supervised) void context.endOfInput().then(() => stop("its supervisor exited: stopping all nodes"));
  const ended = new AbortController();
  try {
    cluster.start();
    const stopped = Promise.race([stopRequested.promise, cluster.refused]);
    void announceWhenReady(context, plan, cluster, output, { ended: ended.signal, seed });
    const refusal = await stopped;
    ended.abort();
    await cluster.stop();
    if (refusal !== undefined) throw refusal;
    output.own("all nodes have stopped");
  } finally {
    ended.abort();
    unsubscribe();
    endHangups();
  }
}

async function announceWhenReady(
  context: CliContext,
  plan: ClusterPlan,
  cluster: Cluster,
  output: UpConsole,
  { ended, seed }: { readonly ended: AbortSignal; readonly seed: CacheSeed },
): Promise<void> {
  const ports = plan.nodes.map((node) => node.port);
  const startedMs = performance.now();
  let hasWarned = false;
  while (!ended.aborted) {
    const leader = await findLeader(ports);
    if (ended.aborted) return;
    const waitedMs = performance.now() - startedMs;
    if (leader !== undefined && (leader.followers === ports.length || waitedMs > ALL_NODES_WAIT_MS)) {
      cluster.hasStarted();
      const unseeded = await seedCache(ports[0] ?? 0, seed, ended);
      if (unseeded !== undefined) output.own(unseeded);
      const ready = output.asJson
        ? readyLine(plan, leader, (node) => cluster.processIdOf(node))
        : greeting(plan, leader, programName(context));
      output.ready(ready);
      return;
    }
    if (leader === undefined && !hasWarned && waitedMs > NO_LEADER_WARNING_MS) {
      hasWarned = true;
      output.own("no leader yet; see the log above");
    }
    await Bun.sleep(LEADER_POLL_MS);
  }
}
