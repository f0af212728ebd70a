import type { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import type { RedisShard, ServerPlace } from "./probe-connections.ts";
import { factsOfPairs } from "./server-checks.ts";

export const SLOTS = 16_384;

/**
 * The CRC-16/XMODEM of the key's hash tag, or of the whole key without one. `cluster-key-slot` 1.1.2 disagrees with Redis
 * if a `}` follows an empty tag, as in `{}{a}`, and users choose the keys of the cache.
 */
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

/**
 * What Redis reports as a server's endpoint if the Cluster prefers host names and that server has none. Unlike an empty
 * endpoint, it does not mean the host that was queried.
 */
export const UNKNOWN_ENDPOINT = "?";

/** A null or empty endpoint means the host that was asked. */
type Server = readonly [endpoint: string | null, port: number, nodeId: string, metadata?: readonly string[]];
type Range = readonly [first: number, last: number, primary: Server, ...replicas: Server[]];

export interface SlotsReply {
  readonly shards: readonly RedisShard[];
  /** Some server has no endpoint. It is listed by its IP address, or left out if that is unknown too. */
  readonly lacksEndpoints: boolean;
}

/** @param queried the address of the server behind `redis` */
export async function readSlots(redis: Redis, queried: HostPort): Promise<SlotsReply> {
  const ranges = (await redis.call("CLUSTER", "SLOTS")) as readonly Range[];
  const placesOf = ([endpoint, port, nodeId, metadata = []]: Server): ServerPlace[] => {
    const host = endpoint === UNKNOWN_ENDPOINT ? factsOfPairs(metadata)["ip"] : endpoint || queried.host;
    return host ? [{ host, port, nodeId }] : [];
  };
  const placed = ranges.flatMap(([first, last, primary, ...replicas]) =>
    placesOf(primary).map((place) => ({ primary: place, replicas, range: [first, last] as const })),
  );
  const shards = [...Map.groupBy(placed, ({ primary }) => formatHostPort(primary)).values()].flatMap((own) =>
    own.slice(0, 1).map(({ primary, replicas }) => ({
      primary,
      replicas: replicas.flatMap(placesOf),
      slots: own.map(({ range }) => range),
    })),
  );
  const lacksEndpoints = ranges.some(([, , ...servers]) => servers.some(([endpoint]) => endpoint === UNKNOWN_ENDPOINT));
  return { shards, lacksEndpoints };
}
