import { formatHostPort, isLoopback, isWildcard, readHostPort } from "../../../../api/text/addresses.ts";
import type { BaseConfiguration } from "../../plumbing/base/configuration.ts";
import type { DialMember } from "../../plumbing/outgoing/http-request.ts";

interface MemberAddresses {
  /** The advertised client address. */
  readonly address?: string | undefined;
  readonly peerAddress: string;
}

/**
 * Lets containers reach each other although they advertise the ports that they publish on their host's loopback.
 *
 * Such a node listens on all addresses and advertises a loopback one. Inside its container, another member's loopback
 * address leads nowhere, so it dials the same port at that member's peer host.
 */
export function withPublishedPorts(
  dial: DialMember,
  { listen, advertise }: Pick<BaseConfiguration, "listen" | "advertise">,
  members: () => readonly MemberAddresses[],
): DialMember {
  if (!isWildcard(listen.host) || !isLoopback(advertise.host)) return dial;
  return (url, attempt) => {
    const member = members().find(({ address }) => url === `http://${address}`);
    const client = readHostPort(member?.address ?? "");
    const peer = readHostPort(member?.peerAddress ?? "");
    if (client === undefined || peer === undefined || !isLoopback(client.host) || isLoopback(peer.host))
      return dial(url, attempt);
    return dial(`http://${formatHostPort({ host: peer.host, port: client.port })}`, attempt);
  };
}
