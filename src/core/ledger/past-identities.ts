/** The deduplication state of a ledger at its end, so that the ledgers that continue it recognize a retry (rule P8). */
import type { Client } from "../pbft/types.ts";
import type { ClientWindow } from "./client-window.ts";
import { windowKey } from "./clients.ts";

/** A client's recently executed timestamps, without the request hashes, which would take most of the memory. */
interface PastWindow {
  readonly floor: number;
  /** Ascending. */
  readonly timestamps: readonly number[];
  readonly sequences: readonly number[];
}

/**
 * The sequence numbers of earlier entries that have the same client and timestamp as a request. The caller compares
 * those entries' operations with the request's operation.
 */
export interface PastUse {
  /**
   * The entry with the request's timestamp in the `ClientWindow` that would deduplicate the request. A request with a
   * different operation must not reuse that client and timestamp.
   */
  readonly own: number | undefined;
  /** The entries with the same client name and timestamp that arrived through other nodes. */
  readonly others: readonly number[];
  /** Whether the request's `ClientWindow` has forgotten timestamps this old, so the request cannot be checked. */
  readonly isStale: boolean;
}

export class PastIdentities {
  private readonly windows = new Map<string, PastWindow>();

  /** @param nodes every node that was ever a validator, in the order that the keys of `windows` use */
  constructor(
    private readonly nodes: readonly string[],
    windows: ReadonlyMap<string, ClientWindow>,
  ) {
    for (const [key, { floor, remembered }] of windows) {
      const timestamps = remembered.map(({ timestamp }) => timestamp);
      this.windows.set(key, { floor, timestamps, sequences: remembered.map(({ sequence }) => sequence) });
    }
  }

  /** @param node the node that received the request. It need not have been a validator of the ended ledger. */
  find(node: string, client: Client, timestamp: number): PastUse {
    const place = this.nodes.indexOf(node);
    const own = this.windows.get(windowKey(place, client));
    const others: number[] = [];
    for (let other = 0; client.type === "vouched" && other < this.nodes.length; other++) {
      const sequence = other === place ? undefined : sequenceIn(this.windows.get(windowKey(other, client)), timestamp);
      if (sequence !== undefined) others.push(sequence);
    }
    return { own: sequenceIn(own, timestamp), others, isStale: own !== undefined && timestamp <= own.floor };
  }
}

function sequenceIn(window: PastWindow | undefined, timestamp: number): number | undefined {
  // Timestamps rise, so a new request is almost always later than the last remembered timestamp.
  if (window === undefined || timestamp > (window.timestamps.at(-1) ?? 0)) return undefined;
  return window.sequences[window.timestamps.indexOf(timestamp)];
}
