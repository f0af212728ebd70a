import type { Logger } from "../../../../core/kernel/logger.ts";

interface StoreOfNode {
  readonly nodeId: string;
  /** The store named in the peer's handshake, if received. */
  readonly queueStore?: string | undefined;
}

/**
 * Checks that all nodes use the same queue store.
 *
 * Otherwise one node could publish to Redis while another receives from the cluster's log: confirmed messages would
 * never be delivered, and no error would show it.
 */
export class StoreAgreement {
  private readonly told = new Map<string, string>();

  constructor(
    readonly own: string,
    private readonly log: Logger,
    private readonly connected: () => Iterable<StoreOfNode>,
  ) {}

  /** Returns a message with the remedy if a connected peer uses a different kind of store. */
  conflict(): string | undefined {
    for (const { nodeId, queueStore } of this.connected()) {
      if (queueStore !== undefined && kindOf(queueStore) !== kindOf(this.own)) return this.sentence(nodeId, queueStore);
    }
    return undefined;
  }

  /**
   * Logs a peer with another store. Another Redis address is only a warning, because one server may have several names.
   * `ownership.ts` refuses another Redis, but cannot tell a copy under Sentinel, in a Cluster or without INFO.
   */
  heard(nodeId: string, queueStore: string): void {
    if (this.told.get(nodeId) === queueStore) return;
    this.told.set(nodeId, queueStore);
    if (queueStore === this.own) return;
    const sentence = this.sentence(nodeId, queueStore);
    if (kindOf(queueStore) !== kindOf(this.own))
      this.log.error({ peer: nodeId }, `queues are unavailable: ${sentence}`);
    else this.log.warn({ peer: nodeId }, `messages can be lost unless both addresses are the same Redis: ${sentence}`);
  }

  private sentence(nodeId: string, queueStore: string): string {
    return `${nodeId} has its queues in ${shown(queueStore)} and this node in ${shown(this.own)}: give all nodes the same --queue-store.`;
  }
}

/** The kind of a store: `embedded`, or `redis` for any Redis address. */
function kindOf(queueStore: string): string {
  return queueStore.startsWith("redis") ? "redis" : queueStore;
}

function shown(queueStore: string): string {
  return queueStore.startsWith("redis") ? queueStore : "the cluster itself";
}
