/** The smallest number of votes such that any two quorums overlap, for `voters` ≥ 1. */
export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * The largest value that a majority has reached, given one value per voter. Sorts `values` in place without allocating,
 * because this runs for every follower reply.
 */
export function majorityReached(values: number[]): number {
  for (let i = 1; i < values.length; i++) {
    const value = values[i] ?? 0;
    let at = i;
    for (; at > 0 && (values[at - 1] ?? 0) > value; at--) values[at] = values[at - 1] ?? 0;
    values[at] = value;
  }
  return values[values.length - majority(values.length)] ?? 0;
}
