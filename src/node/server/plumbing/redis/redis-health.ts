/** Shows the state of a node's Redis stores in its status and its metrics. */
import type { KnownDeployment } from "../../../io/redis/deployment.ts";
import type { RedisHealth, RedisReport } from "../../../io/redis/health.ts";
import type { NodeContext, Subsystem } from "../subsystem/subsystem.ts";
import { seriesBy } from "../telemetry/exposition.ts";

type RedisFigure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (report: RedisReport) => number,
];

const FIGURES: readonly RedisFigure[] = [
  ["mufakat_redis_up", "gauge", "1 if every key has a usable primary, else 0.", (r) => Number(r.isUp)],
  ["mufakat_redis_primaries", "gauge", "Known primaries.", (r) => r.primaries.length],
  [
    "mufakat_redis_primaries_usable",
    "gauge",
    "Primaries that this node can use.",
    (r) => r.primaries.filter(({ isUsable }) => isUsable).length,
  ],
  [
    "mufakat_redis_replicas",
    "gauge",
    "Replicas that follow the primary with the fewest, or NaN if unknown.",
    fewestReplicas,
  ],
  [
    "mufakat_redis_replicas_wanted",
    "gauge",
    "The value of --redis-wait, and at least 1 under Sentinel.",
    (r) => Math.max(r.wait, Number(r.topology === "sentinel")),
  ],
  ["mufakat_redis_failovers_total", "counter", "Primaries that were replaced or removed.", (r) => r.replaced],
  [
    "mufakat_redis_problems",
    "gauge",
    "Findings that fail requests or can lose data, now or after a failover.",
    (r) => r.problems.length,
  ],
  [
    "mufakat_redis_conflicts",
    "gauge",
    "Those problems that are a foreign server, another cluster's data, or sentinels that disagree.",
    (r) => r.conflicts,
  ],
  ["mufakat_redis_warnings", "gauge", "Other findings, such as an unreachable sentinel.", (r) => r.warnings.length],
];

export function openRedisHealth({ redisHealth = [] }: NodeContext): Subsystem {
  return {
    metrics: {
      text(page) {
        const reports = redisHealth.map((health) => health.report());
        for (const [name, type, help, read] of reports.length === 0 ? [] : FIGURES) {
          const values = reports.map((report) => [storeOf(report), read(report)] as const);
          page.add(name, type, help, seriesBy("store", values));
        }
      },
    },
  };
}

/** The fields of a node's status about Redis, if it uses one. */
export function redisStatus(stores: readonly RedisHealth[]) {
  const known = stores[0]?.known;
  return known && { redis: stores.map((each) => redisView(each.report())), redis_identity: identityView(known) };
}

/** The form of a deployment in the status and in the data directory. */
export function identityView({ markId, shards }: KnownDeployment) {
  return {
    mark: markId,
    shards: shards.map((servers) => servers.map(({ host, port, nodeId }) => ({ host, port, node_id: nodeId }))),
  };
}

export function redisView(report: RedisReport) {
  const { shown, topology, wait, durability, primaries, outages, problems, warnings } = report;
  return {
    store: storeOf(report),
    address: shown,
    topology,
    wait,
    durability,
    primaries: primaries.map(({ address, isUsable, replicas = null }) => ({ address, usable: isUsable, replicas })),
    problems: [...outages, ...problems],
    warnings,
  };
}

function storeOf({ keeps }: RedisReport): "queues" | "cache" {
  return keeps === "queues" ? "queues" : "cache";
}

function fewestReplicas({ primaries }: RedisReport): number {
  const counts = primaries.flatMap(({ replicas }) => replicas ?? []);
  return counts.length === 0 ? Number.NaN : Math.min(...counts);
}
