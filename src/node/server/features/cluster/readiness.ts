/**
 * Finds the services that this node cannot serve, and marks the node unready while another node can serve them
 * (rule R11).
 */
import { CONTROL_GROUP, type ReplicaId } from "../../../../core/raft/types.ts";
import type { CacheHost } from "../../../engine/cache/cache-host.ts";
import type { AnyGroup } from "../../../engine/consensus/group-host.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { CACHE, EVERYTHING, LOCKS, servesMore } from "./readiness-rule.ts";

/**
 * How long another node must offer more services than this node before this node turns unready. Nodes learn of a
 * failure, and of the new leader, at different times, so a brief difference is normal.
 */
const GRACE_MS = 3_000;
/**
 * A group counts as leaderless after this long without a report from its leader, which reports at least once a second.
 */
const LEADERLESS_MS = 1_500;
/**
 * A peer that has been silent for this long is ignored, because its report may be outdated. A live peer is heard more
 * often, since the cache sends to every peer four times a second.
 */
export const SILENT_PEER_MS = 1_000;

export class Readiness implements Subsystem {
  /** Why this node is unready although it has started and knows a leader. Undefined if there is no such reason. */
  shortfall: string | undefined;
  private shortSinceMs: number | undefined;

  constructor(
    private readonly context: Pick<NodeContext, "engine" | "groups" | "group" | "log" | "redisHealth">,
    private readonly cache: Pick<CacheHost, "hasLease">,
  ) {}

  readonly tick = (): void => {
    const { engine, log } = this.context;
    const nowMs = engine.nowMs();
    const unserved = this.unserved(nowMs);
    engine.health.unserved = unserved;
    const shortfall = unserved.length === 0 || unserved[0] === EVERYTHING ? undefined : this.compare(unserved, nowMs);
    this.shortSinceMs = shortfall === undefined ? undefined : (this.shortSinceMs ?? nowMs);
    const before = this.shortfall;
    this.shortfall = nowMs - (this.shortSinceMs ?? nowMs) >= GRACE_MS ? shortfall : undefined;
    if (before === undefined && this.shortfall !== undefined) log.warn({}, `this node is not ready: ${shortfall}`);
    else if (before !== undefined && this.shortfall === undefined && unserved[0] !== EVERYTHING)
      log.info({}, "this node is ready again");
  };

  private unserved(nowMs: number): string[] {
    const { engine, groups, redisHealth = [] } = this.context;
    if (!engine.health.isReady()) return [EVERYTHING];
    const unserved = groups.all
      .filter((host) => !this.serves(host, nowMs))
      .map(({ group }) => (group === CONTROL_GROUP ? LOCKS : `shard ${group}`));
    if (!this.cache.hasLease) unserved.push(CACHE);
    // The cache's Redis is ignored: each key's home node writes to it, so sending clients to another node would not
    // help.
    const reports = redisHealth.map((health) => health.report());
    if (reports.some(({ keeps, isUp }) => keeps === "queues" && !isUp)) unserved.push("the queues in Redis");
    return unserved;
  }

  private serves(host: AnyGroup, nowMs: number): boolean {
    const { self, shards, health } = this.context.engine;
    const { group, raft } = host;
    if (host.stopped !== undefined || host.disks.isStalled) return false;
    if (shards.health.isLeaderless(group, nowMs, LEADERLESS_MS)) return false;
    if (!health.connectivity.areLinked(self, shards.leaderOutside(host)?.leader ?? raft.leader)) return false;
    // A voter learns each result by applying the entry itself, so its requests wait while it catches up.
    if (host.isRelayed || !raft.configuration.voters.includes(self)) return true;
    return shards.health.inSyncOf(group, nowMs)?.includes(self) ?? true;
  }

  private compare(unserved: readonly string[], nowMs: number): string | undefined {
    const { engine, group } = this.context;
    const { health } = engine;
    const nameOf = (replica: ReplicaId): string => group.nodeIdOf(replica) ?? `replica ${replica}`;
    for (const peer of health.report.hears) {
      const unservedThere = health.reportOf(peer)?.unserved;
      if (unservedThere === undefined || nowMs - engine.heardAtMs(peer) >= SILENT_PEER_MS) continue;
      if (!servesMore(unservedThere, unserved)) continue;
      const services = unserved.filter((service) => !unservedThere.includes(service));
      const cutOff = health.connectivity.cutOffFrom(engine.self).map(nameOf);
      const cause = cutOff.length === 0 ? "" : `, because its link to ${cutOff.join(", ")} is cut`;
      return `it cannot serve ${services.join(", ")} as ${nameOf(peer)} does${cause}`;
    }
    return undefined;
  }
}
