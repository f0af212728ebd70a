import { nodeLimits } from "../../../limits.ts";

// The limits on what one IP address may use without a valid token. Many clients may share the address of a proxy, so
// none of these limits applies to a request whose token the node knows.

/** Allows each address a number of events per second. Addresses that do not fit the table share one allowance. */
export class AddressRate {
  private readonly counts = new Map<string, number>();
  private second = 0;

  constructor(private readonly perSecond: number) {}

  /** Counts an event. @returns false if it exceeds the rate */
  spend(address: string, nowMs: number): boolean {
    const { counts } = this;
    const second = Math.floor(nowMs / 1000);
    if (second !== this.second) counts.clear();
    this.second = second;
    const key = counts.has(address) || counts.size < nodeLimits.maxRatedAddresses ? address : "";
    const count = (counts.get(key) ?? 0) + 1;
    counts.set(key, count);
    return count <= this.perSecond;
  }
}

/** A bounded set. When it is full, a new member displaces the oldest one of the address that has the most. */
export class FairPool<Member> {
  private readonly addresses = new Map<Member, string>();
  private readonly byAddress = new Map<string, Set<Member>>();

  constructor(private readonly capacity: number) {}

  /** @returns the displaced member, if any */
  add(member: Member, address: string): Member | undefined {
    this.addresses.set(member, address);
    this.byAddress.set(address, (this.byAddress.get(address) ?? new Set<Member>()).add(member));
    if (this.addresses.size <= this.capacity) return undefined;
    const [oldest = member] = [...this.byAddress.values()].reduce((most, own) => (own.size > most.size ? own : most));
    this.delete(oldest);
    return oldest;
  }

  delete(member: Member): void {
    const address = this.addresses.get(member);
    if (address === undefined) return;
    this.addresses.delete(member);
    const own = this.byAddress.get(address);
    own?.delete(member);
    if (own?.size === 0) this.byAddress.delete(address);
  }
}

/** The longest `--idle-timeout`, rounded up to Bun's next check for idle sockets. */
const SOCKET_LIFE_MS = 260_000;

/**
 * The HTTP sockets that stay open after a request without a valid token. Closing them all would make each such request
 * cost a TLS handshake. Bun does not report a closed socket, so an entry stays for as long as its socket could be open.
 */
export class TokenlessSockets {
  /** Ordered by last use. */
  private readonly kept = new Map<string, { readonly address: string; readonly untilMs: number }>();
  private readonly counts = new Map<string, number>();

  /** @returns false if the socket must close after its reply */
  keep(address: string, port: number, nowMs: number): boolean {
    const { kept, counts } = this;
    this.expire(nowMs);
    const key = `${address} ${port}`;
    if (!kept.delete(key)) {
      const count = counts.get(address) ?? 0;
      if (count >= nodeLimits.maxAddressSockets || kept.size >= nodeLimits.maxTokenlessSockets) return false;
      counts.set(address, count + 1);
    }
    kept.set(key, { address, untilMs: nowMs + SOCKET_LIFE_MS });
    return true;
  }

  private expire(nowMs: number): void {
    for (const [key, { address, untilMs }] of this.kept) {
      if (untilMs > nowMs) return;
      this.kept.delete(key);
      const count = this.counts.get(address) ?? 0;
      if (count > 1) this.counts.set(address, count - 1);
      else this.counts.delete(address);
    }
  }
}
