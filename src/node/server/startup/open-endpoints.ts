import { networkInterfaces } from "node:os";
import { systemResolve } from "../../io/peer/addresses.ts";
import type { HostPort } from "../../../api/text/addresses.ts";
import type { HostedGroups } from "../cluster/hosted-groups.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { AddressGuard } from "../push/address-guard.ts";
import { systemDial } from "../push/dial.ts";
import type { Endpoints } from "../push/endpoints.ts";
import { NetworkEndpoints } from "../push/network-endpoints.ts";

/** Lets pushes reach what `--push-to` allows. @param bound the addresses at which this node listens */
export function openEndpoints(
  { pushTo, security }: NodeConfiguration,
  groups: HostedGroups,
  bound: readonly HostPort[],
): Endpoints {
  const clusterAddresses = (): HostPort[] => {
    const members = [...groups.control.followMembers().replicas.values()];
    const known = [...bound, ...members.flatMap((node) => [node?.clientAddress ?? [], node?.peerAddress ?? []].flat())];
    // Members do not announce a second client port, but they usually have the same one.
    const port = security?.tlsPort;
    return port === undefined ? known : [...known, ...known.map(({ host }) => ({ host, port }))];
  };
  const localAddresses = (): string[] =>
    Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []);
  const guard = new AddressGuard({ allowed: pushTo, resolve: systemResolve, clusterAddresses, localAddresses });
  return new NetworkEndpoints(guard, systemDial);
}
