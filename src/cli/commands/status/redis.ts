import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";
import { plain } from "../../support/streams/output.ts";

type RedisView = NonNullable<ClusterStatus["redis"]>[number];

/** Describes the primaries, for example as `primary 10.0.0.1:6379 with 2 replicas; --redis-wait 1`. */
export function primariesText({ primaries, wait }: Pick<RedisView, "primaries" | "wait">): string {
  const each = primaries.map(({ address, usable, replicas }) => {
    if (!usable) return `${address} (unusable)`;
    return replicas === null ? address : `${address} with ${replicas} ${replicas === 1 ? "replica" : "replicas"}`;
  });
  const listed = each.length === 0 ? "no primary" : `${each.length === 1 ? "primary" : "primaries"} ${each.join(", ")}`;
  return `${listed}; --redis-wait ${wait}`;
}

/** The lines of `mufakat status` about Redis. A line that several nodes report is printed once. */
export function redisText(nodes: readonly { node_id: string; redis: readonly RedisView[] | undefined }[]): string {
  const seen = nodes.flatMap(({ node_id: id, redis = [] }) =>
    redis.flatMap(describeStore).map((line) => ({ id, line })),
  );
  const reporting = new Set(seen.map(({ id }) => id)).size;
  const lines = [...Map.groupBy(seen, ({ line }) => line)].map(([line, own]) => {
    const ids = new Set(own.map(({ id }) => id));
    return ids.size === reporting ? plain`${line}\n` : plain`${line} (seen by ${[...ids].join(", ")})\n`;
  });
  return lines.join("");
}

function describeStore(view: RedisView): string[] {
  const { store, address, durability, warnings } = view;
  return [
    `${store} in ${address}: ${durability}; ${primariesText(view)}`,
    ...warnings.map((text) => `Redis warning: ${text}`),
  ];
}
