/** Finds the nodes from which a backup takes the ledger and the audit logs. */
import { messageOf } from "../../../../core/kernel/thrown.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import type { BackupPart } from "../../../../core/wal/backup-format.ts";
import { nodeLimits } from "../../../limits.ts";
import type { ControlGroup, MemberStatus } from "../../plumbing/groups/control-group.ts";
import type { PartSources } from "./part-sources.ts";
import type { Holdings } from "./holdings.ts";
import { follows, isWhole, type LedgerReport, wholeLedger, withoutWholeLedger } from "./ledger-choice.ts";
import type { Peer, Reach } from "./peer-downloads.ts";

export type PartName = "ledger" | "audit";

/** A ledger or audit log for the backup: the records that this node reads itself, or the node to fetch them from. */
export type HeldPart = Iterable<BackupPart> | { readonly name: PartName; readonly peer: Peer };

export interface HeldParts {
  /**
   * The ledger comes first. Its entries record the hashes of lines of the audit logs, and reading the logs later
   * ensures that they contain all those lines.
   */
  readonly parts: readonly HeldPart[];
  /** The nodes whose audit logs are left out, with the reasons. A node that is down must not prevent a backup. */
  readonly unaudited: readonly { readonly nodeId: string; readonly why: string }[];
}

type Answers = ReadonlyMap<ReplicaId, Holdings>;

const POLL_MS = 10;

/**
 * Chooses the nodes that will supply the ledger and the audit logs.
 *
 * @throws {ApiError} if the backup would lack ledger entries
 * @throws {MemberError}
 */
export async function holdParts(sources: PartSources, group: ControlGroup, reach: Reach): Promise<HeldParts> {
  const { members, nodeId } = group.status();
  const others = members.filter((member) => member.nodeId !== nodeId);
  const query = (): Promise<Answers> => sources.query(others.map(({ replica }) => replica));
  const answers = await query();
  const from = await chooseLedger(sources, nodeId, others, answers, query);
  const parts: HeldPart[] = [];
  if (from === "here") parts.push((await sources.ledger?.()) ?? []);
  else if (from !== undefined) parts.push({ name: "ledger", peer: await reach(from.replica) });
  if (sources.audit !== undefined) parts.push(sources.audit());

  const unaudited: HeldParts["unaudited"][number][] = [];
  const audited = others.filter(({ replica }) => answers.get(replica)?.hasAudit ?? sources.audit !== undefined);
  const logs = audited.map(async (member): Promise<HeldPart> => {
    try {
      if (!member.connected) throw new Error(`${member.nodeId} is not connected.`);
      return { name: "audit", peer: await reach(member.replica) };
    } catch (error) {
      unaudited.push({ nodeId: member.nodeId, why: messageOf(error) });
      return [];
    }
  });
  return { parts: [...parts, ...(await Promise.all(logs))], unaudited };
}

/**
 * Chooses a node that has the whole ledger. Prefers this node, because a download from another may fail.
 *
 * @returns undefined if the cluster has no ledger
 */
async function chooseLedger(
  sources: PartSources,
  nodeId: string,
  others: readonly MemberStatus[],
  answers: Answers,
  query: () => Promise<Answers>,
): Promise<MemberStatus | "here" | undefined> {
  const reports = [{ nodeId, ledger: sources.own().ledger }, ...reportsOf(sources, others, answers)];
  const whole = wholeLedger(reports);
  if (whole === undefined) return undefined;
  const untilMs = performance.now() + nodeLimits.backupLedgerMs;
  for (let { ledger } = sources.own(); typeof ledger !== "string"; { ledger } = sources.own()) {
    if (isWhole(ledger, whole)) return "here";
    if (!follows(ledger, whole) || performance.now() >= untilMs) break;
    await Bun.sleep(POLL_MS);
  }
  for (let known = answers, isLast = false; ; known = await query()) {
    const source = others.find(({ replica }) => isWhole(known.get(replica)?.ledger ?? "none", whole));
    if (source !== undefined) return source;
    if (isLast) throw withoutWholeLedger(reports, whole);
    isLast = performance.now() >= untilMs;
    await Bun.sleep(POLL_MS);
  }
}

export function reportsOf(sources: PartSources, others: readonly MemberStatus[], answers: Answers): LedgerReport[] {
  // Also use the peers' lists of validators: this node may have joined after a validator went down, and never seen it.
  const known = new Set([sources.own(), ...answers.values()].flatMap(({ ledgerPeers }) => ledgerPeers));
  return others.map(({ nodeId, replica }) => ({
    nodeId,
    ledger: answers.get(replica)?.ledger ?? (known.has(replica) ? "away" : "none"),
  }));
}
