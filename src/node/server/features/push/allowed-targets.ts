import { BlockList, isIP } from "node:net";
import { domainToASCII } from "node:url";

/** An origin that `--push-to` allows. `host` may begin with `*.`, and an undefined port allows all ports. */
interface OriginRule {
  readonly protocol: string;
  readonly host: string;
  readonly port: number | undefined;
}

const ORIGIN = /^(https?:)\/\/(\*\.)?(\[[\da-f:.]+\]|[^\s/:*@?#[\]\\]+)(?::(\d{1,5}|\*))?\/?$/i;
const LOOPBACK = ["127.0.0.0/8", "::1"];

/** Link-local ranges, and the other addresses at which clouds serve a machine's credentials. */
const NEVER = rangesOf([
  "169.254.0.0/16",
  "fe80::/10",
  "fd00:ec2::/32",
  "fd20:ce::254",
  "192.0.0.192",
  "100.100.100.200",
  "168.63.129.16",
]);
/**
 * The address ranges that are not global: IANA's special-purpose addresses, multicast, and the remaining reserved
 * ranges.
 */
const SPECIAL = rangesOf([
  ...["0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24"],
  ...["192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3"],
  ...["2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20"],
]);
const GLOBAL_IPV6 = rangesOf(["2000::/3"]);

/**
 * The entries of `--push-to`: the origins that a push's URL may have, and the non-global addresses that a push may
 * reach.
 */
export class AllowedTargets {
  private readonly origins: OriginRule[] = [];
  private readonly addresses = new BlockList();
  private readonly entries = new Set<string>();

  /** The targets that are allowed for a cluster which listens only on loopback and has no tokens. */
  static loopback(): AllowedTargets {
    const targets = new AllowedTargets();
    for (const host of ["localhost", "127.0.0.1", "[::1]"])
      for (const scheme of ["http", "https"]) targets.add(`${scheme}://${host}:*`);
    return targets;
  }

  get hasOrigins(): boolean {
    return this.origins.length > 0;
  }

  /** A normalized form of the list: equal for lists that differ only in their order, or in how they spell an origin. */
  get canonicalText(): string {
    return [...this.entries].toSorted().join();
  }

  /** @returns false if the entry is not an origin, an address or a range */
  add(entry: string): boolean {
    const [, scheme, wildcard = "", name = "", port] = ORIGIN.exec(entry) ?? [];
    if (scheme === undefined) {
      const isRange = addRange(this.addresses, entry);
      if (isRange) this.entries.add(entry.toLowerCase());
      return isRange;
    }
    const url = URL.parse(`${scheme}//${name}${port === undefined || port === "*" ? "" : `:${port}`}`);
    const host = url === null ? "" : hostOf(url);
    if (url === null || (isIP(host) === 0 ? domainToASCII(host) === "" : wildcard !== "")) return false;
    this.origins.push({ protocol: url.protocol, host: wildcard + host, port: port === "*" ? undefined : portOf(url) });
    this.entries.add(`${url.protocol}//${wildcard}${host}:${port === "*" ? port : portOf(url)}`);
    return true;
  }

  allowsOrigin(url: URL): boolean {
    const host = hostOf(url);
    return this.origins.some(
      (rule) =>
        rule.protocol === url.protocol &&
        (rule.port ?? portOf(url)) === portOf(url) &&
        (rule.host.startsWith("*.") ? host.endsWith(rule.host.slice(1)) : host === rule.host),
    );
  }

  /**
   * @param url has an allowed origin
   * @param address is what its host resolves to, after {@link plainAddress}
   * @returns why the address may not be dialled, as the end of a sentence
   */
  refusalOfAddress(url: URL, address: string): string | undefined {
    const host = hostOf(url);
    if (contains(NEVER, address)) return "is link-local or serves a cloud's metadata, and is never allowed";
    const isGlobal = !contains(SPECIAL, address) && (isIP(address) === 4 || contains(GLOBAL_IPV6, address));
    // If the allowed origin is a literal address, the operator has already listed that address explicitly.
    const isSpelledOut = isIP(host) !== 0 || (host === "localhost" && isLoopbackAddress(address));
    if (isGlobal || isSpelledOut || contains(this.addresses, address)) return undefined;
    return "is not a global address, so it needs its own entry in --push-to";
  }
}

const loopback = rangesOf(LOOPBACK);

export function isLoopbackAddress(address: string): boolean {
  return contains(loopback, address);
}

/** The host without brackets or a final dot. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$|\.$/g, "");
}

export function portOf({ port, protocol }: URL): number {
  return port === "" ? (protocol === "https:" ? 443 : 80) : Number(port);
}

/** One spelling for each address: without a zone, and as IPv4 if it is an IPv4-mapped or NAT64 address. */
export function plainAddress(address: string): string {
  if (isIP(address) === 4) return address;
  const canonical = hostOf(new URL(`http://[${address.replace(/%.*/, "")}]`));
  const match = /^(?:::ffff:|64:ff9b::)(?:([\da-f]{1,4}):)?([\da-f]{0,4})$/.exec(canonical);
  if (match === null || (match[1] === undefined && canonical.startsWith("::"))) return canonical;
  const groups = [match[1], match[2]].map((group) => Number.parseInt(group || "0", 16));
  return groups.flatMap((group) => [group >> 8, group & 255]).join(".");
}

function contains(ranges: BlockList, address: string): boolean {
  return ranges.check(address, isIP(address) === 4 ? "ipv4" : "ipv6");
}

function rangesOf(entries: readonly string[]): BlockList {
  const ranges = new BlockList();
  for (const entry of entries) addRange(ranges, entry);
  return ranges;
}

/** @returns false unless the entry is an address or a range in CIDR notation */
function addRange(ranges: BlockList, entry: string): boolean {
  const [, address = "", bits] = /^\[?([\da-f:.]+)\]?(?:\/(\d{1,3}))?$/i.exec(entry) ?? [];
  const width = isIP(address) === 4 ? 32 : 128;
  if (isIP(address) === 0 || Number(bits ?? 0) > width) return false;
  ranges.addSubnet(address, Number(bits ?? width), width === 32 ? "ipv4" : "ipv6");
  return true;
}
