import { isIP } from "node:net";
import type { HostPort } from "../../../../api/text/addresses.ts";
import { type AllowedTargets, hostOf, isLoopbackAddress, plainAddress, portOf } from "./allowed-targets.ts";

export interface GuardDependencies {
  /** Undefined if the node may not push at all. */
  readonly allowed: AllowedTargets | undefined;
  readonly resolve: (host: string) => Promise<readonly string[]>;
  /**
   * The client and peer addresses of all members. A wildcard host, such as `0.0.0.0`, means any address of this
   * machine.
   */
  readonly clusterAddresses: () => readonly HostPort[];
  /** The addresses of this machine's interfaces. */
  readonly localAddresses: () => readonly string[];
}

/** A push target is not allowed. The message is a complete sentence without secrets, so it may be shown to clients. */
export class TargetRefusal extends Error {}

/** Decides which addresses a push may dial. The caller must dial exactly those, and not resolve the name again. */
export class AddressGuard {
  /**
   * The lookups in progress, at most one per name. Lookups that hang would otherwise fill the thread pool, which also
   * resolves the peers' names.
   */
  private readonly lookups = new Map<string, Promise<readonly string[]>>();

  constructor(private readonly deps: GuardDependencies) {}

  /**
   * @returns at least one address
   * @throws {TargetRefusal}, or the resolver's error
   */
  async addressesOf(url: URL): Promise<string[]> {
    const { allowed } = this.deps;
    if (allowed === undefined) {
      throw new TargetRefusal(`Push is off: start every node with --push-to ${url.origin}, or set MUFAKAT_PUSH_TO.`);
    }
    if (!allowed.allowsOrigin(url)) {
      throw new TargetRefusal(`The nodes may not push to ${url.origin}: add it to --push-to on every node.`);
    }
    const [found, isOwn] = await Promise.all([this.resolve(hostOf(url)), this.ownAddressesAt(portOf(url))]);
    const refusals = found.map((given) => {
      const address = plainAddress(given);
      const why = isOwn(address) ? "is a node of this cluster at that port" : allowed.refusalOfAddress(url, address);
      return why && `The nodes may not push to ${url.origin}: its address ${address} ${why}.`;
    });
    const usable = found.filter((_, at) => refusals[at] === undefined);
    if (usable.length === 0) throw new TargetRefusal(refusals[0] ?? `${hostOf(url)} has no address.`);
    return usable;
  }

  private async ownAddressesAt(port: number): Promise<(address: string) => boolean> {
    const members = this.deps.clusterAddresses().filter((member) => member.port === port);
    if (members.length === 0) return () => false;
    // The host name of a member that is down may not resolve, so ignore failed lookups.
    const found = await Promise.all(members.map(({ host }) => this.resolve(host).catch(() => [])));
    const own = found.flat().map(plainAddress);
    const local = ["0.0.0.0", "::", ...this.deps.localAddresses().map(plainAddress)];
    const isLocal = (address: string): boolean => isLoopbackAddress(address) || local.includes(address);
    const listensHere = own.some(isLocal);
    return (address) => own.includes(address) || (listensHere && isLocal(address));
  }

  private async resolve(host: string): Promise<readonly string[]> {
    if (isIP(host) !== 0) return [host];
    let lookup = this.lookups.get(host);
    if (lookup === undefined) {
      lookup = this.deps.resolve(host).finally(() => this.lookups.delete(host));
      this.lookups.set(host, lookup);
    }
    return lookup;
  }
}
