/** Adds what only a real node has to its subsystems, and hands all of it to the HTTP application. */
import { systemClock } from "../../io/clocks.ts";
import { AccessGate } from "../access/gate.ts";
import { TokenStore } from "../access/token-store.ts";
import type { ApplicationOptions } from "../application.ts";
import { openAudit } from "../audit/open.ts";
import { Backups } from "../backup/backups.ts";
import { openPartSources } from "../backup/part-sources.ts";
import type { EngineControlGroup } from "../cluster/engine-control-group.ts";
import { withRelay } from "../cluster/relay.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { Absences, TICK_MS } from "../dispatch/absences.ts";
import { createRun } from "../dispatch/run.ts";
import { openMemory } from "../memory/open.ts";
import { dashboardPage } from "../pages/dashboard.ts";
import { pageAsset } from "../pages/page-assets.ts";
import type { Logger } from "../running-node.ts";
import { openSqs } from "../sqs/open.ts";
import type { NodeContext } from "../subsystem.ts";
import type { OpenSubsystems, Subsystems } from "../subsystems.ts";
import { Metrics } from "../telemetry/metrics.ts";
import type { OtlpTracer } from "../telemetry/tracing/otlp-tracer.ts";
import type { NodeFiles } from "./node-files.ts";
import type { NodePeers } from "./node-peers.ts";
import type { Opening } from "./open-storage.ts";

type ProcessContext = NodeContext &
  Required<Pick<NodeContext, "counters" | "dial">> & { configuration: NodeConfiguration };

/** @returns undefined with `--tokens off` */
export function openGate(opening: Opening, group: EngineControlGroup, files: NodeFiles): AccessGate | undefined {
  const step = opening.configuration.security?.tokens ?? "off";
  if (step === "off") return undefined;
  const store = new TokenStore({
    group,
    machine: group.state,
    clock: systemClock,
    first: files.firstToken,
    directory: opening.directory.path,
    log: opening.log,
  });
  return new AccessGate(store, step === "require", systemClock);
}

function watchAbsences({ groups, log }: NodeContext, subsystems: Subsystems, cache: OpenSubsystems["cache"]): Absences {
  const absences = new Absences(systemClock, (pausedMs) =>
    log.info({ paused_ms: pausedMs }, "this node did not run for a while, so it refuses the writes that waited"),
  );
  subsystems.add({ tick: () => absences.tick(groups.control.raft.leader !== 0), tickMs: TICK_MS });
  cache.host.onAbsence = (event) => absences.missed(event);
  return absences;
}

export function logInternalError(log: Logger): (error: unknown, route?: string, traceId?: string) => void {
  return (error, route = "", traceId) =>
    log.error({ error: String(error), route, trace_id: traceId }, "internal error");
}

export function applicationOptions(
  context: ProcessContext,
  subsystems: Subsystems,
  { queues, cache, ledger, dashboard }: OpenSubsystems,
  {
    files,
    peers,
    tracer,
  }: { readonly files: NodeFiles; readonly peers: NodePeers; readonly tracer: OtlpTracer | undefined },
): ApplicationOptions {
  const { configuration, group, groups, gate, counters, log } = context;
  const { advertise, listen, hostNames = [] } = configuration;
  const { intake } = subsystems.add(openMemory(context, configuration, cache.host));
  if (gate !== undefined) subsystems.add(openAudit(configuration, gate, ledger.service, log));
  const sqs = openSqs({
    store: queues.store,
    clusterId: context.identity.clusterId,
    gate,
    key: files.sqsKey,
    keyConflict: () => peers.sqsKeys.conflict(),
    publicUrl: configuration.sqsUrl,
    hasEncryptedDisks: configuration.hasEncryptedDisks,
  });
  const unlabelledRequests = (): number => gate?.unlabelledRequests ?? 0;
  return {
    run: withRelay(createRun([...subsystems.all, sqs]), group, context.dial, (host) => peers.network.linkedIp(host)),
    metrics: new Metrics(
      { ...counters, status: group.status, spans: tracer?.counts, unlabelledRequests },
      subsystems.all.flatMap(({ metrics }) => metrics ?? []),
    ),
    statistics: counters.http,
    absences: watchAbsences(context, subsystems, cache),
    intake,
    cache: cache.api,
    sqs: sqs.credentials,
    backups: new Backups({
      group,
      sources: groups.backupSources(group),
      store: context.engine.snapshots.store,
      cuts: context.engine.cuts,
      wallMs: () => systemClock.wallMs(),
      cluster: () => context.identity,
      dial: context.dial,
      parts: subsystems.add(openPartSources(context, ledger)),
      log,
    }),
    assets: pageAsset,
    access: gate,
    status: group.status,
    dashboard: { page: dashboardPage, addresses: () => Object.values(dashboard.monitor?.addresses() ?? {}) },
    allowedHosts: {
      [Symbol.iterator]: () => [advertise.host, listen.host, ...hostNames, ...files.clientPort.hosts].values(),
    },
    onInternalError: logInternalError(log),
    onTracedError: (code, route, traceId) => log.debug({ code, route, trace_id: traceId }, "request failed"),
    tracer,
  };
}
