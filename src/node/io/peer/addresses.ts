import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import type { PeerMember, ResolveName } from "./options.ts";

/**
 * Uses the system resolver. Bun's own dialing caches an address for 30 s, even an unresponsive one whose dial was
 * abandoned, so a node with a new address would be unreachable for that long.
 */
export const systemResolve: ResolveName = async (host) => {
  const found = await lookup(host, { all: true });
  return found.map(({ address }) => address);
};

/**
 * A peer's candidate addresses, best first: the one that it advertises, the configured one, the one in the log, and the
 * one that other peers have reported.
 */
export function candidateAddresses({ advertised, address, logged, told }: PeerMember): HostPort[] {
  const candidates: HostPort[] = [];
  for (const candidate of [advertised, address, logged, told]) {
    if (candidate !== undefined && !candidates.some((known) => isSameAddress(known, candidate)))
      candidates.push(candidate);
  }
  return candidates;
}

/** A resolved address, and the candidate address that it came from. */
export interface PeerEndpoint extends HostPort {
  readonly candidate: HostPort;
  /**
   * Set by {@link withGuesses}. `guessed`: an address at which the peer was last seen. `doubted`: a resolved address
   * that may be stale, and gets a short dial timeout. The failure of either kind of dial is not reported.
   */
  readonly tentative?: "doubted" | "guessed";
}

export function hasHostName({ host }: HostPort): boolean {
  return isIP(host) === 0;
}

/**
 * Adds the addresses where a peer was last seen, if its name does not resolve to them. A DNS cache can keep a restarted
 * pod's old address, or its absence, for 30 s.
 *
 * Such a guessed address may lead to a gateway or an unrelated machine, so the resolved endpoints are dialed first,
 * with a short timeout. After the guesses they are dialed again, with the full timeout.
 */
export function withGuesses(member: PeerMember, resolved: readonly PeerEndpoint[]): PeerEndpoint[] {
  const candidate = candidateAddresses(member).find(hasHostName);
  const { source = "", remembered } = member;
  const dialBack = candidate === undefined || isIP(source) === 0 ? undefined : { host: source, port: candidate.port };
  const guesses: PeerEndpoint[] = [];
  for (const seen of [dialBack, remembered]) {
    if (seen === undefined || [...resolved, ...guesses].some((known) => isSameAddress(known, seen))) continue;
    guesses.push({ ...seen, candidate: candidate ?? seen, tentative: "guessed" });
  }
  if (guesses.length === 0) return [...resolved];
  const doubted = resolved.map((endpoint): PeerEndpoint => ({ ...endpoint, tentative: "doubted" }));
  return [...doubted, ...guesses, ...resolved];
}

/** Resolves one peer's candidate addresses to endpoints. Names are looked up again in every round. */
export class PeerResolver {
  /** The DNS lookups in flight. A slow lookup also serves the next round of dials. */
  private readonly pendingLookups = new Map<string, Promise<readonly string[]>>();
  /** The last result for each name, because DNS may be down while the peers are up. */
  private readonly known = new Map<string, readonly string[]>();

  constructor(
    private readonly resolve: ResolveName,
    private readonly timeoutMs: number,
  ) {}

  /** Returns synchronously if all hosts are IP addresses. */
  endpoints(candidates: readonly HostPort[]): PeerEndpoint[] | Promise<PeerEndpoint[]> {
    const names = new Set(candidates.filter(hasHostName).map(({ host }) => host));
    for (const host of this.known.keys()) if (!names.has(host)) this.known.delete(host);
    if (names.size === 0) return candidates.map((candidate) => ({ ...candidate, candidate }));
    return this.resolved(candidates);
  }

  private async resolved(candidates: readonly HostPort[]): Promise<PeerEndpoint[]> {
    const found = await Promise.all(candidates.map(({ host }) => this.addressesOf(host)));
    return candidates.flatMap((candidate, i) =>
      (found[i] ?? []).map((host) => ({ host, port: candidate.port, candidate })),
    );
  }

  private async addressesOf(host: string): Promise<readonly string[]> {
    if (isIP(host) !== 0) return [host];
    const late = Promise.withResolvers<readonly string[]>();
    const timer = setTimeout(() => late.resolve(this.known.get(host) ?? []), this.timeoutMs);
    try {
      return await Promise.race([this.query(host), late.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  private query(host: string): Promise<readonly string[]> {
    const open = this.pendingLookups.get(host);
    if (open !== undefined) return open;
    const answer = this.resolve(host).then(
      (addresses) => {
        this.known.set(host, addresses);
        return addresses;
      },
      () => this.known.get(host) ?? [],
    );
    this.pendingLookups.set(host, answer);
    void answer.finally(() => this.pendingLookups.delete(host));
    return answer;
  }
}
