import { formatHostPort, type HostPort } from "../../kernel/addresses.ts";
import { optionsFor, type RedisAddress } from "./address.ts";
import { type Informants, type Locator, messageOf, type RedisShard, type Trouble } from "./informants.ts";
import { barredBy } from "./server-checks.ts";

export const SLOTS = 16_384;

/** The CRC-16/XMODEM of the key's hash tag, or of the whole key without one. */
export function slotOf(key: string): number {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open);
  let crc = 0;
  for (const byte of Buffer.from(close > open + 1 ? key.slice(open + 1, close) : key)) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % SLOTS;
}

/** An empty host means the host that was asked. */
type Server = readonly [host: string | null, port: number];
type Range = readonly [first: number, last: number, primary: Server, ...replicas: Server[]];

/** Reads a Cluster's slots from its servers in turn, so that one dead or isolated server cannot hide a failover. */
export class ClusterSlots implements Locator {
  private known: readonly HostPort[] = [];
  private turn = 0;

  constructor(
    private readonly address: RedisAddress,
    private readonly seeds: readonly HostPort[],
    private readonly informants: Informants,
    private readonly onLayout: (shards: readonly RedisShard[]) => void,
  ) {}

  async locate(): Promise<readonly Trouble[]> {
    if (this.known.length === 0) return (await Promise.all(this.seeds.map((seed) => this.ask(seed)))).flat();
    // The seeds stay, because all other addresses may change at once.
    const servers = [...this.known, ...this.seeds];
    const at = this.turn++ % servers.length;
    await Promise.all(servers.slice(at, at + 1).map((server) => this.ask(server)));
    // The checks of primaries and replicas report a server that is down.
    return [];
  }

  private async ask(server: HostPort): Promise<Trouble[]> {
    const shown = formatHostPort(server);
    try {
      const options = optionsFor(this.address, server);
      const ranges = (await this.informants.ask(options, (redis) => redis.call("CLUSTER", "SLOTS"))) as Range[];
      if (ranges.length === 0) return [{ text: `${shown} knows no slots: create the Cluster`, isRefusal: false }];
      const placeOf = ([host, port]: Server): HostPort => ({ host: host || server.host, port });
      const byPrimary = Map.groupBy(ranges, ([, , primary]) => formatHostPort(placeOf(primary)));
      const shards = [...byPrimary.values()].flatMap((own) =>
        own.slice(0, 1).map(([, , primary, ...replicas]) => ({
          primary: placeOf(primary),
          replicas: replicas.map(placeOf),
          slots: own.map(([first, last]) => [first, last] as const),
        })),
      );
      this.known = shards.flatMap(({ primary, replicas }) => [primary, ...replicas]);
      this.onLayout(shards);
      return [];
    } catch (error) {
      const reason = messageOf(error);
      const refusal = this.refusalOf(shown, reason);
      return [{ text: refusal ?? `${shown} is unreachable: ${reason}`, isRefusal: refusal !== undefined }];
    }
  }

  private refusalOf(shown: string, reason: string): string | undefined {
    if (/cluster support disabled|unknown command/.test(reason))
      return `${shown} is not part of a Cluster: use redis://`;
    if (!reason.startsWith("NOPERM")) return barredBy(reason, shown)?.slice(0, -1);
    return `${shown} hides its slots: ACL SETUSER ${this.address.options.username ?? "default"} +cluster|slots`;
  }
}
