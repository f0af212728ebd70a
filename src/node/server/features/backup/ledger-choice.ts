/** Decides what a backup's ledger must contain to be whole, and which nodes have that (rule M4). */
import { ApiError } from "../../../../api/errors.ts";
import { type EntryRange, hasEntries } from "../ledger/entry-range.ts";
import type { HeldLedger, Holdings } from "./holdings.ts";

/** What is known about one member's copy of the ledger. */
export interface LedgerReport {
  readonly nodeId: string;
  /** `away`: the node may have entries that others lack, and does not answer now. */
  readonly ledger: Holdings["ledger"] | "away";
}

export interface WholeLedger {
  /** The genesis id of the newest ledger. */
  readonly id: string;
  /** The genesis ids of the earlier ledgers that the newest one continues, as far as some node still has them. */
  readonly predecessors: readonly string[];
  /** The last batch that may have been confirmed to a client. */
  readonly batch: number;
}

interface Holder extends HeldLedger {
  readonly nodeId: string;
}

/**
 * @returns undefined if the cluster has no ledger
 * @throws {ApiError} if the nodes that answer may lack entries, or run unrelated ledgers
 */
export function wholeLedger(reports: readonly LedgerReport[]): WholeLedger | undefined {
  const holders = reports.flatMap(({ nodeId, ledger }) => (typeof ledger === "string" ? [] : { ...ledger, nodeId }));
  const absent = reports.find(({ ledger }) => ledger === "away" || ledger === "locked");
  const [newest] = holders.toSorted((one, other) => other.chain.length - one.chain.length);
  if (newest === undefined) {
    if (absent !== undefined) throw mayHaveMore(absent);
    return undefined;
  }
  const stranger = holders.find((holder) => !newest.chain.includes(genesisIdOf(holder)));
  if (stranger !== undefined) {
    const message = `${newest.nodeId} and ${stranger.nodeId} run different ledgers, and a backup holds only one: start both with the same genesis file.`;
    throw new ApiError("backup_failed", { message, details: { reason: "ledger" } });
  }
  const id = genesisIdOf(newest);
  const current = holders.filter((holder) => genesisIdOf(holder) === id);
  const predecessors = newest.chain.slice(0, -1).filter((each) => holders.some((holder) => has(holder, each)));
  if (absent === undefined) return { id, predecessors, batch: Math.max(...current.map(({ certified }) => certified)) };
  // Some node is absent. A quorum voted for each confirmed batch, so if the responding validators intersect every
  // quorum, one of them knows the last such batch. Validators that do not sign are not counted, because they may have
  // lost their records.
  const meetsEveryQuorum = ({ validators, quorum }: Holder): boolean =>
    current.filter(({ signs }) => signs).length > validators - quorum;
  const isAccounted = (each: string): boolean =>
    each === id || predecessors.includes(each) || newest.lost.includes(each);
  if (!current.every(meetsEveryQuorum) || !newest.chain.every(isAccounted)) throw mayHaveMore(absent);
  return { id, predecessors, batch: Math.max(...current.map(({ prepared }) => prepared)) };
}

/**
 * Whether the node runs the newest ledger and has the earlier ledgers that it continues. The node may still lack the
 * last batches.
 */
export function follows(ledger: HeldLedger, whole: WholeLedger): boolean {
  return genesisIdOf(ledger) === whole.id && whole.predecessors.every((id) => has(ledger, id));
}

export function isWhole(ledger: LedgerReport["ledger"], whole: WholeLedger): boolean {
  return typeof ledger !== "string" && follows(ledger, whole) && ledger.certified >= whole.batch;
}

/** Whether a peer has, or may later get, ledger entries that this node lacks. */
export function mayExceed(peer: Holdings["ledger"], own: Holdings["ledger"]): boolean {
  if (typeof peer === "string") return peer === "locked";
  if (!peer.isClosed || typeof own === "string") return true;
  const predecessors = peer.chain.filter((id) => has(peer, id));
  return !isWhole(own, { id: genesisIdOf(peer), predecessors, batch: peer.certified });
}

/**
 * The ledger entries that `node` has and the others lack. Nodes that do not answer (`away`) or run without their keys
 * (`locked`) do not count as having any, because they may have stopped being validators long ago.
 */
export function entriesOnlyOn(node: HeldLedger, others: readonly LedgerReport["ledger"][]): EntryRange[] {
  const running = others.filter((other) => typeof other !== "string");
  return node.chain.flatMap((id, i) => {
    const all = { from: (node.ends[i - 1] ?? 0) + 1, to: node.ends[i] ?? 0 };
    if (!has(node, id) || !hasEntries(all)) return [];
    const holders = running.filter((other) => has(other, id));
    const hasAll = (other: HeldLedger): boolean =>
      genesisIdOf(other) !== id ||
      (genesisIdOf(node) === id ? other.certified >= node.certified : (other.ends[i] ?? 0) >= all.to);
    if (holders.some(hasAll)) return [];
    // A node that reports the last entry may still lack its proof, so that entry always stays in the range.
    const next = holders.map(({ ends }) => Math.min((ends[i] ?? 0) + 1, all.to));
    return { from: Math.max(all.from, ...next), to: all.to };
  });
}

/** Explains why no node has the whole ledger. */
export function withoutWholeLedger(reports: readonly LedgerReport[], whole: WholeLedger): ApiError {
  const earlier = reports.find(({ ledger }) => typeof ledger !== "string" && genesisIdOf(ledger) !== whole.id);
  const absent = reports.find(({ ledger }) => ledger === "away" || ledger === "locked");
  if (earlier === undefined && absent !== undefined) return mayHaveMore(absent);
  const remedy = earlier === undefined ? "retry later" : `restart ${earlier.nodeId} with the newest genesis file`;
  const message = `No node has the whole ledger yet: ${remedy}.`;
  return new ApiError("backup_failed", { message, details: { reason: "ledger" } });
}

function genesisIdOf({ chain }: HeldLedger): string {
  return chain.at(-1) ?? "";
}

function has({ chain, missing }: HeldLedger, id: string): boolean {
  return chain.includes(id) && !missing.includes(id);
}

/**
 * The error for a backup that may lack an absent node's entries. If such a backup succeeded, it could replace one that
 * has the whole ledger.
 */
function mayHaveMore({ nodeId, ledger }: LedgerReport): ApiError {
  const message =
    ledger === "locked"
      ? `The backup would lack ledger entries that ${nodeId} has: start that node with its --genesis and --secrets. To give the ledger up instead, delete ledger.db in its data directory, and restart it.`
      : `The backup could lack ledger entries that ${nodeId} has: start that node, or remove it from the cluster.`;
  return new ApiError("backup_failed", { message, details: { reason: ledger === "locked" ? "ledger" : "peer" } });
}
