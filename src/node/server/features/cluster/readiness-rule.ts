/**
 * Decides whether another node serves more than this one, which makes this one unready (rule R11). Every node reports
 * its *unserved* services. A failure that all nodes share is in every list, and so leaves all of them ready.
 *
 * With several cut links, each node may lack something that another serves. The lists therefore have a total order, and
 * the nodes with the best one stay ready. Otherwise a load balancer would be left with no node at all.
 */

/**
 * The sole entry in the list of unserved services of a node that is unready regardless of its peers, for example while
 * it starts or knows no leader.
 */
export const EVERYTHING = "everything";
export const LOCKS = "locks";
export const CACHE = "the cache";

/**
 * Whether a node that lacks `unserved` ranks strictly better than one that lacks `than`. Equal sets of services must be
 * listed in the same order.
 */
export function servesMore(unserved: readonly string[], than: readonly string[]): boolean {
  for (const service of [EVERYTHING, LOCKS, CACHE]) {
    if (unserved.includes(service) !== than.includes(service)) return than.includes(service);
  }
  return unserved.length === than.length ? unserved.join() < than.join() : unserved.length < than.length;
}
