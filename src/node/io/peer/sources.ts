import { nodeLimits } from "../../limits.ts";

interface Handshake {
  readonly source: string;
  /** Whether the connection has sent any bytes. */
  readonly hasSentBytes: boolean;
}

/**
 * Shares the listener's handshake slots and CPU time among source addresses, so that strangers cannot crowd out peers.
 * An address is familiar if this node has dialed it or admitted a peer from it. That gives priority, never trust.
 */
export class PeerSources {
  /** The addresses that this node has dialed or admitted a peer from, ordered by last use. */
  private readonly familiar = new Set<string>();
  /** The number of TLS handshakes in this keepalive interval from each address that is not in `familiar`. */
  private readonly started = new Map<string, number>();
  private startedTotal = 0;

  remember(address: string): void {
    this.familiar.delete(address);
    this.familiar.add(address);
    const [oldest = ""] = this.familiar;
    if (this.familiar.size > nodeLimits.maxFamiliarAddresses) this.familiar.delete(oldest);
  }

  /**
   * Counts a TLS handshake against the budget for unfamiliar addresses. Handshakes are limited because their
   * cryptography runs on the thread of the consensus loop. @returns false if the budget is used up
   */
  mayStartTls(address: string): boolean {
    if (this.familiar.has(address)) return true;
    const count = this.started.get(address) ?? 0;
    if (count >= nodeLimits.maxTlsHandshakesPerStranger || this.startedTotal >= nodeLimits.maxStrangerTlsHandshakes)
      return false;
    this.started.set(address, count + 1);
    this.startedTotal++;
    return true;
  }

  /** Called every keepalive interval. */
  tick(): void {
    this.started.clear();
    this.startedTotal = 0;
  }

  /**
   * Picks the handshake to close when there are too many. It prefers, in this order, an unfamiliar address, the address
   * with the most handshakes, a silent connection, and the oldest.
   */
  surplus<Pending extends Handshake>(oldestFirst: readonly Pending[]): Pending | undefined {
    const strangers = oldestFirst.filter(({ source }) => !this.familiar.has(source));
    // A single connection from an unfamiliar address is not singled out, because it may be a peer whose address has
    // changed.
    const bySource = Map.groupBy(strangers.length > 1 ? strangers : oldestFirst, ({ source }) => source);
    const [busiest = []] = [...bySource.values()].sort((one, other) => other.length - one.length);
    // The newest connection does not count as silent, because it has had no time to send anything.
    return busiest.slice(0, -1).find(({ hasSentBytes }) => !hasSentBytes) ?? busiest[0];
  }
}
