/** Adds what only a node with files and sockets has to its subsystems and to its HTTP application. */
import { systemClock } from "../../io/clocks.ts";
import { AccessGate } from "../access/gate.ts";
import { TokenStore } from "../access/token-store.ts";
import type { AssembledNode } from "../assembly/assemble-node.ts";
import type { NodeConfiguration } from "../assembly/configuration.ts";
import { openAudit } from "../audit/open.ts";
import { Backups } from "../backup/backups.ts";
import { openPartSources } from "../backup/part-sources.ts";
import type { EngineControlGroup } from "../cluster/engine-control-group.ts";
import { withPublishedPorts } from "../cluster/published-ports.ts";
import { withRelay } from "../cluster/relay.ts";
import { openDiskReserve } from "../disk/open.ts";
import { openMemory } from "../memory/open.ts";
import { dashboardPage } from "../pages/dashboard.ts";
import { pageAsset } from "../pages/page-assets.ts";
import type { OwnApplication } from "../assembly/serving-node.ts";
import type { NodeFiles } from "./node-files.ts";
import type { NodePeers } from "./node-peers.ts";
import type { Opening } from "./open-storage.ts";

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

export function openApplication(
  { context, subsystems, opened }: AssembledNode,
  configuration: NodeConfiguration,
  files: NodeFiles,
  peers: NodePeers,
): OwnApplication {
  const { cache, ledger, dashboard } = opened;
  const { engine, group, groups, gate, log } = context;
  const { advertise, listen, hostNames = [] } = configuration;
  const dial = withPublishedPorts(files.clientPort.dial, configuration, () => group.status().members);
  const { intake } = subsystems.add(openMemory(context, configuration, cache.host));
  if (context.directory !== undefined) subsystems.add(openDiskReserve(context, context.directory));
  if (gate !== undefined) subsystems.add(openAudit(configuration, gate, ledger.service, log));
  return {
    sqs: { key: files.sqsKey, keyConflict: () => peers.sqsKeys.conflict() },
    wrapRun: (run) => withRelay(run, group, dial, (host) => peers.network.linkedIp(host)),
    intake,
    backups: new Backups({
      group,
      sources: groups.backupSources(group),
      store: engine.snapshots.store,
      consistentSnapshots: engine.consistentSnapshots,
      wallMs: () => systemClock.wallMs(),
      cluster: () => context.identity,
      dial,
      parts: subsystems.add(openPartSources(context, ledger)),
      log,
    }),
    assets: pageAsset,
    dashboard: { page: dashboardPage, addresses: () => Object.values(dashboard.monitor?.addresses() ?? {}) },
    allowedHosts: {
      [Symbol.iterator]: () => [advertise.host, listen.host, ...hostNames, ...files.clientPort.hosts].values(),
    },
  };
}
