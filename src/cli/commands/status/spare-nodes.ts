// Counts how many more node failures each subsystem survives. Each has its own replicas and quorum.
import type { Connectivity } from "../../../core/kernel/connectivity.ts";
import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";
import { isClosed, type LedgerStatus, listSigners } from "../../support/cluster/ledger-signers.ts";
import { canHaveStores } from "../../support/cluster/queue-replicas.ts";
import { plain } from "../../support/streams/output.ts";

/**
 * How many more node failures each subsystem survives. A negative count is the number of nodes that its quorum lacks. A
 * count is null if it is unknown or does not apply.
 */
export type SpareNodes = Readonly<Record<"locks" | "cache" | "queues" | "ledger", number | null>> & {
  /** Present if the queues are in Redis. Otherwise the count of the queues is also that of the stores. */
  readonly stores?: number | null;
};

export function countSpareNodes(
  statuses: readonly ClusterStatus[],
  ledgers: readonly LedgerStatus[],
  connectivity: Connectivity<string>,
): SpareNodes {
  const [control = null, ...shards] = (statuses[0]?.groups ?? []).map(({ group }) =>
    countSpareVoters(statuses, group, connectivity),
  );
  const isInRedis = statuses.some(({ redis = [] }) => redis.some(({ store }) => store === "queues"));
  const inShards = shards.length > 0 && shards.every((count) => count !== null) ? Math.min(...shards) : null;
  const validators = ledgers.filter(({ signs }) => signs).map((each) => countSpareValidators(each, connectivity));
  return {
    locks: control,
    cache: control,
    queues: isInRedis ? null : inShards,
    ...(isInRedis && statuses.some(canHaveStores) && { stores: inShards }),
    ledger: validators.length === 0 ? null : Math.max(...validators),
  };
}

export function spareNodesText(
  { locks, queues, stores = null, ledger }: SpareNodes,
  ledgers: readonly LedgerStatus[],
): string {
  const lines = [
    ["locks and cache", describeSpare(locks)],
    [queues !== null && queues < 0 ? "some or all queues" : "queues", describeSpare(queues)],
    [stores !== null && stores < 0 ? "some or all stores" : "stores", describeSpare(stores)],
    ["ledger", describeEndedLedger(ledgers) ?? describeSpare(ledger)],
    ["ledger", describeSilentValidators(ledgers)],
  ] as const;
  return lines.map(([name, text]) => (text === undefined ? "" : `${name}: ${text}\n`)).join("");
}

/**
 * @returns undefined unless all nodes agree that the ledger would lack a quorum even if every node that is down
 * returned
 */
function describeEndedLedger(ledgers: readonly LedgerStatus[]): string | undefined {
  const [first] = ledgers;
  if (first === undefined) return undefined;
  if (ledgers.every(isClosed)) return 'closed until "mufakat ledger continue"';
  const signers = Math.max(...ledgers.map((each) => listSigners(each).length));
  if (signers >= first.quorum_size) return undefined;
  const subject = signers === 1 ? "1 validator" : `${signers} validators`;
  return `only ${subject} can sign, and it needs ${first.quorum_size}; run "mufakat ledger continue" if "mufakat ledger status" names no other remedy`;
}

function describeSilentValidators(ledgers: readonly LedgerStatus[]): string | undefined {
  const signer = ledgers.find(({ signs }) => signs);
  const silent = signer?.validators.filter((id) => !listSigners(signer).includes(id)) ?? [];
  if (silent.length === 0 || describeEndedLedger(ledgers) !== undefined) return undefined;
  return plain`${silent.join(", ")} cannot sign; "mufakat ledger status" names the remedy`;
}

function describeSpare(count: number | null): string | undefined {
  if (count === null) return undefined;
  if (count < 0) return `no quorum until ${-count} more ${count === -1 ? "node is" : "nodes are"} back`;
  return count === 0 ? "no further node may fail" : `${count} further ${count === 1 ? "node" : "nodes"} may fail`;
}

function countSpareVoters(
  statuses: readonly ClusterStatus[],
  id: number,
  connectivity: Connectivity<string>,
): number | null {
  const views = statuses.flatMap(({ groups }) => groups.filter(({ group }) => group === id));
  // A stopped replica votes but serves nothing, so a count would mislead.
  if (views.some(({ stopped }) => stopped !== undefined)) return null;
  // Use the most recent view. A node that is cut off from the leader does not know which replicas are in sync.
  const [newest] = views.toSorted(
    (a, b) =>
      b.term - a.term ||
      Number(b.in_sync !== undefined) - Number(a.in_sync !== undefined) ||
      b.commit_index - a.commit_index,
  );
  if (newest?.voters === undefined || newest.voters.length === 0) return null;
  const { voters, leader, in_sync: inSync = voters } = newest;
  const usable = voters.filter((voter) => inSync.includes(voter));
  const quorum = Math.floor(voters.length / 2) + 1;
  const spare = connectivity.spareVoters(usable, quorum);
  // A leader keeps its majority even if the followers do not reach each other.
  const followers = usable.filter((voter) => leader !== null && connectivity.areLinked(leader, voter));
  return followers.length >= quorum ? Math.max(0, spare) : spare;
}

/**
 * How many more validators may fail. This is the lower of two upper bounds: the node's own count, and the count derived
 * from the links between nodes, since a validator counts only the signers that it is connected to.
 */
function countSpareValidators(ledger: LedgerStatus, connectivity: Connectivity<string>): number {
  const { reachable, quorum_size: quorum } = ledger;
  const signers = listSigners(ledger);
  if (connectivity.cutLinks(signers).length === 0) return reachable - quorum;
  // The ledger makes progress while enough validators each reach a quorum, even if they reach different ones.
  return Math.min(reachable - quorum, Math.max(0, connectivity.spareVoters(signers, quorum)));
}
