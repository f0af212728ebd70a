/** Decides which primary a node uses under Sentinel. */
import { formatHostPort } from "../../../api/text/addresses.ts";
import { type Inspected, isKnownServer, type KnownDeployment, serversOf } from "./deployment.ts";

/** One sentinel's answer to the question which server is the primary. */
export interface Answer extends Inspected {
  /** The address of the primary. */
  readonly primary: string;
  /** The sentinel's failover counter (`config-epoch`). Sentinels that restart from fresh files count from 0 again. */
  readonly epoch: number;
}

export interface SentinelView {
  /** The number of sentinels in the URL. */
  readonly sentinels: number;
  /** The answers whose primary belongs to the Redis deployment that this node uses. */
  readonly accepted: readonly Answer[];
  /** The answer whose primary this process uses. Undefined until it has chosen one. */
  readonly followed: Answer | undefined;
  readonly known: KnownDeployment;
  /**
   * The role of the primary in use, and the deployment that it belongs to. Undefined until `decidePrimary` requests
   * them by returning `inspect`.
   */
  readonly inspected: Inspected | undefined;
  /** Since when most sentinels have named another primary while the one in use has not answered. */
  readonly lostSinceMs: number | undefined;
  readonly lostPrimaryMs: number;
  readonly nowMs: number;
}

export type PrimaryDecision =
  /** `abandons` is the present primary, if the node leaves it without a failover. */
  | { readonly type: "follow"; readonly answer: Answer; readonly abandons?: Answer }
  | { readonly type: "stay"; readonly lostSinceMs: number | undefined };

/**
 * Chooses the primary from the sentinels' answers. If the choice depends on the state of the primary in use, this
 * returns `inspect`, and the caller calls it again with `view.inspected` set.
 *
 * The answer with the highest epoch wins. An answer without a higher epoch may come from a sentinel that has missed the
 * last failover, and going back to its primary would lose confirmed writes. So even a majority of such answers does not
 * move the node off a promoted primary that works, or that may only be stalled or restarting. docs/internals/redis.md
 * lists the exceptions.
 */
export function decidePrimary(
  view: SentinelView,
): PrimaryDecision | { readonly type: "inspect"; readonly present: Answer } {
  const { accepted, followed, inspected, nowMs } = view;
  const [best] = ranked(accepted);
  if (best === undefined) return { type: "stay", lostSinceMs: view.lostSinceMs };
  const present = followed ?? rememberedAfter(best, view.known);
  if (present === undefined || best.epoch > present.epoch) return { type: "follow", answer: best };

  const isSame = best.primary === present.primary;
  const followBest: PrimaryDecision = { type: "follow", answer: best, ...(!isSame && { abandons: present }) };
  const isOurs = inspected?.recognition === "own" || inspected?.recognition === "new";
  if (followed === undefined && isUnanimous(best, view)) {
    if (inspected === undefined) return { type: "inspect", present };
    if (!isOurs || inspected.isReplica === true) return followBest;
  }
  const isMajority = 2 * accepted.length > view.sentinels;
  if (isSame) return isMajority ? followBest : { type: "follow", answer: { ...best, epoch: present.epoch } };
  const isReplaced = best.epoch === present.epoch || isForgotten(present, view);
  // Sentinels that restart from their original configuration may name a server that has since become a replica, or is
  // down. So the named server must itself confirm that it is a primary.
  if (isMajority && isReplaced && best.isReplica === false) return followBest;

  if (inspected === undefined) return { type: "inspect", present };
  if (inspected.isReplica === true || inspected.recognition === "foreign") return followBest;
  const lostSinceMs = isMajority && !isOurs ? (view.lostSinceMs ?? nowMs) : undefined;
  if (lostSinceMs !== undefined && nowMs - lostSinceMs >= view.lostPrimaryMs) return followBest;
  return followed === undefined ? { type: "follow", answer: present } : { type: "stay", lostSinceMs };
}

/**
 * Whether the answer shows a failover, so that the node switches to its primary before the other sentinels have
 * answered.
 */
export function isFailover(answer: Answer, followed: Answer | undefined, known: KnownDeployment): boolean {
  const { epoch, recognition, isReplica } = answer;
  if (followed === undefined || epoch <= followed.epoch || isReplica === true) return false;
  return recognition === "own" || (recognition === "new" && namesKnownServer(answer, known));
}

export function namesKnownServer({ shards }: Answer, known: KnownDeployment): boolean {
  return shards.some(({ primary }) => isKnownServer(known, primary));
}

/**
 * The best answer first. The order does not depend on the node, so all nodes that get the same answers use the same
 * primary.
 */
function ranked(answers: readonly Answer[]): Answer[] {
  const votesFor = ({ primary }: Answer): number => answers.filter((answer) => answer.primary === primary).length;
  return answers.toSorted(
    (a, b) =>
      Number(a.isReplica === true) - Number(b.isReplica === true) ||
      b.epoch - a.epoch ||
      votesFor(b) - votesFor(a) ||
      Number(a.primary > b.primary) - Number(a.primary < b.primary),
  );
}

/** The primary that this node followed before it restarted, if it was named in a later epoch than that of `best`. */
function rememberedAfter(best: Answer, { epoch, shards }: KnownDeployment): Answer | undefined {
  const [primary, ...replicas] = shards[0] ?? [];
  if (primary === undefined || epoch === undefined || epoch <= best.epoch) return undefined;
  return {
    source: primary,
    shards: [{ primary, replicas }],
    recognition: "own",
    primary: formatHostPort(primary),
    epoch,
  };
}

/**
 * Whether the URL has several sentinels, and all of them name the same working primary. A starting node may then accept
 * an epoch below the one that it remembers, because the sentinels may have been reset and have failed over while it was
 * down.
 */
function isUnanimous(best: Answer, { accepted, sentinels }: SentinelView): boolean {
  const votes = accepted.filter(({ primary }) => primary === best.primary).length;
  return votes > 1 && votes === sentinels && best.isReplica === false;
}

/**
 * Whether all sentinels answer, and none knows the present primary, which they will therefore never demote. A sentinel
 * that has only missed the failover lists it as a replica.
 */
function isForgotten(present: Answer, { accepted, sentinels }: SentinelView): boolean {
  const servers = accepted.flatMap(({ shards }) => shards.flatMap(serversOf)).map(formatHostPort);
  return accepted.length === sentinels && !servers.includes(present.primary);
}
