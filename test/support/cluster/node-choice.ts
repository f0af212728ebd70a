import type { Prng } from "../../../src/core/kernel/prng.ts";

const AVOID_MS = 300;

/** Picks the node for the next request. Like a real client, it briefly avoids a node that has refused one. */
export class NodeChoice<Node> {
  private readonly avoidUntilMs = new Map<Node, number>();

  /** @param nodes the caller may change this list later */
  constructor(private readonly nodes: readonly Node[]) {}

  pick(prng: Prng): Node {
    const nowMs = performance.now();
    const open = this.nodes.filter((node) => (this.avoidUntilMs.get(node) ?? 0) <= nowMs);
    return prng.pick(open.length > 0 ? open : this.nodes);
  }

  /** Avoids a node that is stopping or down. */
  turnAway(node: Node): void {
    this.avoidUntilMs.set(node, performance.now() + AVOID_MS);
  }
}
