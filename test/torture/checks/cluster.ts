import { isDeepStrictEqual } from "node:util";
import type { HistoryRecord, RecoveryRecord, ReplicaRecord, ViewRecord } from "../history.ts";
import type { Check, Violation } from "./violation.ts";

/** The exit code of a node that refuses to run until an operator acts. */
const REFUSED = 78;
/** Time allowed for noticing an exit and reading the last output. */
const NOTICED_US = 1_000_000;

/** Each term has at most one leader in a cluster, and a node's term never falls unless its data was wiped. */
export const checkLeaders: Check = ({ records }) => {
  const found: Violation[] = [];
  const leaders = new Map<number, ViewRecord>();
  const terms = new Map<string, ViewRecord>();
  for (const view of records) {
    if (view.type !== "view") continue;
    const before = terms.get(view.node);
    if (before !== undefined && before.term > view.term && !wasRenewed(records, view.node, before, view)) {
      const what = `the term of ${view.node} fell from ${before.term} to ${view.term}`;
      found.push({ rule: "terms never fall", what, records: [before.n, view.n] });
    }
    terms.set(view.node, view);
    if (view.role !== "leader") continue;
    const other = leaders.get(view.term);
    if (other !== undefined && other.node !== view.node && !wasRestored(records, other, view)) {
      const what = `${other.node} and ${view.node} both led term ${view.term}`;
      found.push({ rule: "one leader per term", what, records: [other.n, view.n] });
    }
    leaders.set(view.term, view);
  }
  return found;
};

function wasRenewed(records: readonly HistoryRecord[], node: string, before: ViewRecord, view: ViewRecord): boolean {
  return records.some(
    (record) =>
      record.type === "fault" &&
      record.renewed?.includes(node) === true &&
      record.from_us < view.to_us &&
      record.to_us > before.from_us,
  );
}

/** A restored cluster continues from the term of its backup, so it may repeat later terms of the old one. */
function wasRestored(records: readonly HistoryRecord[], before: ViewRecord, view: ViewRecord): boolean {
  return records.some(
    (record) =>
      record.type === "fault" &&
      record.fault === "restore" &&
      record.from_us < view.to_us &&
      record.to_us > before.from_us,
  );
}

/** A node exits by itself only if it was removed or must not start. Any other exit may be a broken invariant. */
export const checkExits: Check = ({ records }) => {
  const allowed = records.filter((record) => record.type === "fault" && record.may_end !== undefined);
  const found: Violation[] = [];
  for (const exit of records) {
    if (exit.type !== "exit") continue;
    const { n, node, code, said, at_us } = exit;
    const isDue = allowed.some(
      (fault) =>
        fault.type === "fault" &&
        fault.may_end?.includes(node) &&
        fault.from_us <= at_us &&
        at_us <= fault.to_us + NOTICED_US,
    );
    if (isDue && code === REFUSED) continue;
    const what = `${node} exited with code ${code}${said === undefined ? "" : `: ${said}`}`;
    found.push({ rule: "nodes stay up", what, records: [n] });
  }
  return found;
};

/** The cluster recovers in time after the last fault. */
export const checkRecovery: Check = ({ records }) =>
  records.flatMap((record) => {
    if (record.type !== "recovery" || record.done) return [];
    return [{ rule: "a healed cluster recovers", what: describe(record), records: [record.n] }];
  });

function describe({ what, from_us, to_us }: RecoveryRecord): string {
  return `timed out after ${((to_us - from_us) / 1e6).toFixed(1)} s: ${what}`;
}

/** All replicas have the same state at the same index. */
export const checkReplicas: Check = ({ records }) => {
  const replicas = records.filter((record) => record.type === "replica");
  const [first] = replicas;
  if (first === undefined) return [];
  return replicas
    .filter((replica) => !isDeepStrictEqual(comparable(replica), comparable(first)))
    .map((replica) => ({
      rule: "replicas agree",
      what: `${first.node} and ${replica.node} differ as of index ${first.as_of_index}`,
      records: [first.n, replica.n],
    }));
};

function comparable({ as_of_index, locks, sessions, semaphores }: ReplicaRecord) {
  return { as_of_index, locks, sessions, semaphores };
}
