/** Adds the parts that the in-memory node lacks, because they need files or sockets, such as tokens and backups. */
import { AccessGate } from "../../plumbing/access/gate.ts";
import { TokenStore } from "../../plumbing/access/token-store.ts";
import type { AssembledNode, NodeCore } from "../assemble-node.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { openAudit } from "../../features/audit/open.ts";
import { Backups } from "../../features/backup/backups.ts";
import { openPartSources } from "../../features/backup/part-sources.ts";
import { withPublishedPorts } from "../../features/cluster/published-ports.ts";
import { withRelay } from "../../features/cluster/relay.ts";
import { openDiskReserve } from "../../plumbing/disk/open.ts";
import { openMemory } from "../../plumbing/memory/open.ts";
import { dashboardPage } from "../../features/pages/dashboard.ts";
import { pageAsset } from "../../features/pages/page-assets.ts";
import type { OwnApplication } from "../serving-node.ts";
import type { NodeFiles } from "./node-files.ts";
import type { NodePeers } from "./node-peers.ts";
import type { Opening } from "./open-storage.ts";

/** @returns undefined with `--tokens off` */
export function openGate(
  opening: Opening,
  { group, majorityClock }: NodeCore,
  files: NodeFiles,
): AccessGate | undefined {
  const step = opening.configuration.security?.tokens ?? "off";
  if (step === "off") return undefined;
  const store = new TokenStore({
    group,
    machine: group.state,
    clock: majorityClock,
    first: files.firstToken,
    directory: opening.directory.path,
    log: opening.log,
  });
  return new AccessGate(store, step === "require", majorityClock);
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
  const { intake } = subsystems.add(openMemory(context, configuration, cache.host, opened.shards.pageCache));
  if (context.directory !== undefined) subsystems.add(openDiskReserve(context, context.directory));
  if (gate !== undefined) subsystems.add(openAudit(configuration, gate, ledger.service, log));
  return {
    sqs: { key: files.sqsKey, keyConflict: () => peers.sqsKeys.conflict() },
    wrapRun: (run) => withRelay(run, group, dial, (host) => peers.network.linkedIp(host)),
    intake,
    initialWait: () => peers.initialWait,
    backups: new Backups({
      group,
      sources: groups.backupSources(group),
      store: engine.snapshots.store,
      consistentSnapshots: engine.consistentSnapshots,
      wallMs: () => context.majorityClock.wallMs(),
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
