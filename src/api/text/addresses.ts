/** A host without brackets, and a port in 0…65535. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Parses `HOST:PORT`, with brackets around an IPv6 host. @returns undefined if malformed */
export function readHostPort(text: string): HostPort | undefined {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9._-]+)):(\d{1,5})$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  return host === undefined || !(port <= 65_535) ? undefined : { host, port };
}

/** `HOST:PORT`, with brackets around an IPv6 host. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** True for addresses that no other machine can reach. A name other than `localhost` is taken to be reachable. */
export function isLoopback(host: string): boolean {
  return /^(?:localhost\.?|127\.\d{1,3}\.\d{1,3}\.\d{1,3}|::1|(?:0{1,4}:){7}0{0,3}1)$/i.test(host);
}

/** True for addresses that mean every interface. They can be bound but not dialed. */
export function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || /^[0:]*:[0:]*$/.test(host);
}

export function isSameAddress(one: HostPort | undefined, other: HostPort | undefined): boolean {
  return one?.host === other?.host && one?.port === other?.port;
}
