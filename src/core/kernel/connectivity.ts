/**
 * Which nodes reach each other (rule R11). Every node reports the peers that it hears, and only this class interprets
 * those reports. Readiness, leadership, `--stop-wait` and `mufakat status` all use it, so they agree.
 *
 * A node is *up* if it has reported, or if another hears it. Two nodes are *linked* if both are up and neither's report
 * lacks the other. A link is *cut* if both ends are up and not linked.
 */
export class Connectivity<Node> {
  /** The nodes that are up. */
  readonly nodes: readonly Node[];

  /** @param reports for each node whose report is known, the peers that it hears */
  constructor(readonly reports: ReadonlyMap<Node, readonly Node[]>) {
    this.nodes = [...new Set([...reports.keys(), ...[...reports.values()].flat()])];
  }

  areLinked(one: Node, other: Node): boolean {
    const { nodes } = this;
    return nodes.includes(one) && nodes.includes(other) && this.mayHear(one, other) && this.mayHear(other, one);
  }

  /** The nodes that are up but have no working two-way link with this node. */
  cutOffFrom(node: Node): Node[] {
    return this.nodes.includes(node) ? this.nodes.filter((other) => !this.areLinked(node, other)) : [];
  }

  /** Each pair of these nodes that are both up but have no working two-way link. A pair is listed once. */
  cutLinks(among: readonly Node[]): (readonly [Node, Node])[] {
    return among.flatMap((one, at) => {
      const cutOff = this.cutOffFrom(one);
      return among.slice(at + 1).flatMap((other) => (cutOff.includes(other) ? [[one, other] as const] : []));
    });
  }

  /**
   * The size of the largest subset of the nodes in which every pair is linked. Only such a subset is sure to elect a
   * leader. If A reaches B and C, but those two do not reach each other, only A can get all three votes, and it may
   * have the shortest log.
   */
  largestClique(among: readonly Node[]): number {
    const [first, ...rest] = among.filter((node) => this.nodes.includes(node));
    if (first === undefined) return 0;
    const linked = rest.filter((node) => this.areLinked(first, node));
    const withFirst = 1 + this.largestClique(linked);
    return linked.length === rest.length ? withFirst : Math.max(withFirst, this.largestClique(rest));
  }

  /**
   * How many arbitrary voters may fail while a quorum of the others still reach each other. If there is no such quorum
   * now, the result is minus the number of voters that are missing from one.
   */
  spareVoters(voters: readonly Node[], quorum: number): number {
    const surplus = this.largestClique(voters) - quorum;
    if (surplus < 0 || this.cutLinks(voters).length === 0) return surplus;
    const without = (failed: Node): Node[] => voters.filter((voter) => voter !== failed);
    const afterFailure = voters.map((failed) => this.spareVoters(without(failed), quorum));
    return 1 + Math.min(...afterFailure);
  }

  private mayHear(node: Node, peer: Node): boolean {
    return node === peer || (this.reports.get(node)?.includes(peer) ?? true);
  }
}
