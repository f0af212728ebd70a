/** Connects a backup to what this node has besides the Raft groups: its ledger and its audit log. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { LEDGER_GROUP } from "../../../engine/ledger/ledger-host.ts";
import { RecordLog } from "../../../engine/ledger/record-log.ts";
import { LEDGER_FILE } from "../../../io/disk/data-directory.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import type { BackupPart } from "../../../../core/wal/backup-format.ts";
import { AUDIT_FOLDER } from "../audit/files.ts";
import { predecessorsOf } from "../ledger/genesis.ts";
import { databaseFiles } from "../ledger/ledger-files.ts";
import type { LedgerContext, LedgerSubsystem } from "../ledger/open.ts";
import { sha256 } from "../ledger/sha256.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { auditParts, holdLedger, type LedgerSource } from "./backup-parts.ts";
import { awaitHandOver } from "./hand-over.ts";
import { type HeldLedger, type Holdings, HoldingsExchange } from "./holdings.ts";
import { mayExceed } from "./ledger-choice.ts";
import { LedgerPeers } from "./ledger-peers.ts";

/** How often a node queries each connected peer for the state of its ledger. */
const SURVEY_EVERY_MS = 10_000;

export interface PartSources {
  /** Undefined if this node runs no ledger. @throws {ApiError} */
  readonly ledger: (() => Promise<Iterable<BackupPart>>) | undefined;
  /** Undefined if this node keeps no audit log. */
  readonly audit: (() => Iterable<BackupPart>) | undefined;
  own(): Holdings;
  /**
   * Asks peers which ledger entries and audit logs they have.
   * @returns the answers that arrive in time
   */
  query(peers: readonly ReplicaId[]): Promise<ReadonlyMap<ReplicaId, Holdings>>;
  /** The peers that have announced that they run a ledger, each with whether it signs. */
  readonly validators: ReadonlyMap<ReplicaId, boolean>;
}

export function openPartSources(context: LedgerContext, { service, past }: LedgerSubsystem): PartSources & Subsystem {
  const { configuration, directory, engine, group, gate, log, validators } = context;
  const genesis = configuration.ledger?.genesis;
  const source = service && genesis && { genesis, host: service.host, past };
  const idle = source === undefined && hasStoredEntries(context) ? "locked" : "none";
  const auditFolder = gate && directory && join(directory, AUDIT_FOLDER);
  const peers = new LedgerPeers(directory);
  const own = (): Holdings => ({
    hasAudit: auditFolder !== undefined,
    ledger: source ? heldLedger(source, service.isClosed) : idle,
    ledgerPeers: [...peers.all],
  });
  const exchange = new HoldingsExchange(engine, own);
  const query: PartSources["query"] = async (peersToQuery) => {
    const answers = await exchange.query(peersToQuery);
    for (const [peer, { ledger }] of answers) {
      if (mayExceed(ledger, own().ledger)) peers.all.add(peer);
      else peers.all.delete(peer);
    }
    return answers;
  };
  /** When each connected peer is queried next. */
  const surveyAtMs = new Map<ReplicaId, number>();
  const detach = engine.addComponent({
    messageTypes: ["holdings"],
    receive: (peer, { payload }) => exchange.receive(peer, payload),
  });
  const sources: PartSources & Subsystem = {
    ledger: source && (() => holdLedger(source, log)),
    audit: auditFolder === undefined ? undefined : () => auditParts(configuration.nodeId, auditFolder),
    own,
    query,
    validators,
    beforeRemoval: (nodeId) => awaitHandOver(sources, group, nodeId),
    tick() {
      const nowMs = engine.nowMs();
      for (const peer of engine.peers()) {
        if (!engine.isConnected(peer)) surveyAtMs.delete(peer);
        else if (nowMs >= (surveyAtMs.get(peer) ?? 0)) {
          surveyAtMs.set(peer, nowMs + SURVEY_EVERY_MS);
          void query([peer]);
        }
      }
      // A data directory below the base level stays as it is, in case the upgrade is given up.
      if (isServed(group.state.featureLevel)) peers.save();
    },
    close: detach,
  };
  return sources;
}

function heldLedger({ genesis, host, past }: LedgerSource, isClosed: boolean): HeldLedger {
  const { count: validators, quorum } = host.term.validators;
  const missing = past?.all.filter(({ archive }) => archive === undefined) ?? [];
  return {
    chain: [...predecessorsOf(genesis).map((earlier) => earlier.genesis.clusterId), genesis.clusterId],
    ends: [...predecessorsOf(genesis).map(({ ledgerEnd }) => ledgerEnd.sequence), host.sequence],
    missing: missing.map((each) => each.genesis.clusterId),
    lost: missing.filter(({ isLost }) => isLost).map((each) => each.genesis.clusterId),
    isClosed,
    certified: host.archive.lastCertified,
    prepared: host.replica.progress.prepared,
    validators,
    quorum,
    signs: host.signs,
  };
}

/** A ledger that was opened but never used does not count, since `init` writes ledger keys for every cluster. */
function hasStoredEntries({ directory, engine }: NodeContext): boolean {
  if (directory === undefined || !existsSync(join(directory, LEDGER_FILE))) return false;
  const isContinued = databaseFiles(directory).some((name) => name.startsWith(`${LEDGER_FILE}.`));
  const records = new RecordLog(engine.log, LEDGER_GROUP).read(sha256);
  return isContinued || records.some(({ type }) => type === "decided" || type === "stable" || type === "certified");
}
