/** One hold of a lock, as its holder saw it. All times are in ms on the same clock. */
export interface Hold {
  readonly lock: string;
  readonly mode: "exclusive" | "shared";
  readonly owner: string;
  readonly token: number;
  /** When the lock was first requested, and when the grant arrived. */
  readonly invokedMs: number;
  readonly grantedMs: number;
  /** When the release was first requested, or infinity while held. The lease must not expire before then. */
  readonly releasedMs: number;
}

/**
 * Returns one sentence for each violation in a history of holds.
 *
 * For conflicting grants, g1 returned before g2 was invoked ⇒ token1 < token2. Conflicting holds also must not overlap.
 * That second check is valid only if leases last much longer than holds. See "What histories are checked
 * against" in docs/internals/rules.md.
 */
export function faultsOf(holds: readonly Hold[]): string[] {
  const byLock = Map.groupBy(holds, (hold) => hold.lock);
  const wrong = misordered(holds).map(
    ([earlier, later]) => `${described(later)} was asked for after ${described(earlier)} had been granted`,
  );
  return [...wrong, ...[...byLock.values()].flatMap(overlaps)];
}

/** The fields of a hold that the token order check needs. */
export type Granted = Omit<Hold, "releasedMs">;

/** Returns the pairs of grants of one lock whose token order contradicts their real-time order. */
export function misordered<G extends Granted>(grants: readonly G[]): [earlier: G, later: G][] {
  return [...Map.groupBy(grants, ({ lock }) => lock).values()].flatMap(misorderedOfLock);
}

function misorderedOfLock<G extends Granted>(grants: readonly G[]): [earlier: G, later: G][] {
  const wrong: [G, G][] = [];
  const byInvocation = grants.toSorted((a, b) => a.invokedMs - b.invokedMs);
  const byReturn = grants.toSorted((a, b) => a.grantedMs - b.grantedMs);
  const largest: Partial<Record<Hold["mode"], G>> = {};
  let returned = 0;
  for (const grant of byInvocation) {
    for (; byReturn[returned] !== undefined && byReturn[returned]!.grantedMs < grant.invokedMs; returned++) {
      const earlier = byReturn[returned]!;
      if (earlier.token > (largest[earlier.mode]?.token ?? 0)) largest[earlier.mode] = earlier;
    }
    for (const earlier of [largest.exclusive, largest.shared]) {
      if (earlier === undefined || earlier.token < grant.token) continue;
      // Readers of one phase share its token, and a holder that acquires again gets the same token.
      const together = earlier.owner === grant.owner || (earlier.mode === "shared" && grant.mode === "shared");
      if (earlier.token === grant.token && together) continue;
      wrong.push([earlier, grant]);
    }
  }
  return wrong;
}

function overlaps(holds: readonly Hold[]): string[] {
  const faults: string[] = [];
  const byGrant = holds.toSorted((a, b) => a.grantedMs - b.grantedMs);
  const last: Partial<Record<Hold["mode"], Hold>> = {};
  for (const hold of byGrant) {
    for (const earlier of [last.exclusive, last.shared]) {
      if (earlier === undefined || earlier.releasedMs <= hold.grantedMs) continue;
      if (hold.mode === "shared" && earlier.mode === "shared") continue;
      faults.push(`${described(hold)} was granted while ${described(earlier)} was held`);
    }
    if (hold.releasedMs > (last[hold.mode]?.releasedMs ?? 0)) last[hold.mode] = hold;
  }
  return faults;
}

function described({ owner, mode, lock, token }: Hold): string {
  return `${owner}'s ${mode} ${lock} (token ${token})`;
}
