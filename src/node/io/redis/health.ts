import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { optionsFor } from "./address.ts";
import { SLOTS } from "./cluster-slots.ts";
import type { RedisConnection } from "./connection.ts";
import type { KnownDeployment } from "./deployment.ts";
import type { ServerProblem } from "./probe-connections.ts";
import { permitted, type RedisUse } from "./permissions.ts";
import type { RedisRouter } from "./router.ts";
import { barredBy, examine, type ServerHealth, type RedisDurability, weakest } from "./server-checks.ts";

/** The state of one store's Redis, for `serve --check`, `status` and the metrics. */
export interface RedisReport {
  readonly keeps: RedisUse;
  readonly shown: string;
  readonly topology: "server" | "sentinel" | "cluster";
  readonly wait: number;
  readonly durability: RedisDurability;
  readonly primaries: readonly {
    readonly address: string;
    readonly isUsable: boolean;
    /** How many replicas are online and current. Undefined if the primary does not report them. */
    readonly replicas: number | undefined;
  }[];
  /** Whether every key has a usable primary. */
  readonly isUp: boolean;
  /** How many primaries this node has stopped using since the start, for example by a failover. */
  readonly replaced: number;
  /** The unreachable primaries, or why none is known. */
  readonly outages: readonly string[];
  /** What makes requests fail or can lose data, now or after a failover. */
  readonly problems: readonly string[];
  /** How many of the problems are servers of another Redis deployment, or sentinels that disagree. */
  readonly conflicts: number;
  readonly warnings: readonly string[];
}

/**
 * The clock skew between Redis servers above which the node warns. Clients give up a delivery at most this long before
 * its visibility timeout, so they do not tolerate more.
 */
const MAX_SKEW_MS = 200;

/** Examines the replicas, because any of them may be promoted, and reports on the whole of a store's Redis. */
export class RedisHealth {
  /** For each replica, the result of checking its configuration, or why the check failed. */
  private replicas: readonly (readonly [shown: string, found: ServerHealth | string])[] = [];
  private logged: readonly string[] = [];
  private timer: ReturnType<typeof setInterval> | undefined;

  constructor(private readonly router: RedisRouter) {}

  /**
   * Examines the replicas periodically, and logs each new finding. Without Sentinel or Cluster, the server's connection
   * does the logging instead.
   */
  watch(): void {
    const { address, log } = this.router.options;
    if (address.topology === undefined) return;
    const look = async (): Promise<void> => {
      await this.examineReplicas();
      const { problems, warnings } = this.findings();
      const found = this.timer === undefined ? [] : [...problems, ...warnings];
      for (const text of found) if (!this.logged.includes(text)) log.warn({ redis: address.shown }, text);
      this.logged = found;
    };
    this.timer = setInterval(() => void look(), this.router.timings.examineMs);
    void look();
  }

  /** What the node remembers about the Redis installation that it uses. */
  get known(): KnownDeployment {
    return this.router.recognizer.known;
  }

  close(): void {
    clearInterval(this.timer);
    this.timer = undefined;
  }

  async examineReplicas(): Promise<void> {
    const all = this.router.shards.flatMap(({ replicas }) => replicas);
    this.replicas = await Promise.all(all.map((replica) => this.examineReplica(replica)));
  }

  report(): RedisReport {
    const { options, primaries, durability, replaced, reason, serverProblems } = this.router;
    const { shown, topology, wait = 0 } = options.address;
    const { problems, warnings } = this.findings();
    const own = primaries.flatMap(({ health, shortage }) => [
      ...(health?.notices ?? []),
      ...(health?.losses ?? []),
      health?.refusal,
      shortage,
    ]);
    const away = primaries.filter(({ isUsable, health }) => !isUsable && health?.refusal === undefined);
    const conflicts = serverProblems.filter(({ kind }) => kind === "conflict").length;
    const outageOf = (each: RedisConnection): string =>
      topology === undefined
        ? each.reason
        : `the primary ${formatHostPort(each.server)} is unreachable: ${each.reason}`;
    return {
      keeps: options.keeps,
      shown,
      topology: topology?.type ?? "server",
      wait,
      durability,
      primaries: primaries.map(({ server, isUsable, health }) => ({
        address: formatHostPort(server),
        isUsable,
        replicas: health?.replicas,
      })),
      isUp: primaries.length > 0 && primaries.every(({ isUsable }) => isUsable) && this.uncovered() === 0,
      replaced,
      outages: primaries.length === 0 && conflicts === 0 ? [reason] : away.map(outageOf),
      problems: [...own.filter((text) => text !== undefined), ...problems],
      conflicts: conflicts + primaries.filter(({ health }) => health?.isForeign === true).length,
      warnings,
    };
  }

  /** Collects the problems and warnings that the connections to the primaries do not log themselves. */
  private findings(): { problems: string[]; warnings: string[] } {
    const { options, primaries, serverProblems, durability, recognizer } = this.router;
    const { shown } = options.address;
    const sentenceOf = ({ text }: ServerProblem): string => `For ${shown}, ${text}.`;
    const problems = serverProblems.filter(({ kind }) => kind === "conflict").map(sentenceOf);
    const warnings: string[] = [];
    if (primaries.length === 0) return { problems, warnings };
    const uncovered = this.uncovered();
    if (uncovered > 0) problems.push(`${shown} has ${uncovered} slots without a primary: run redis-cli --cluster fix.`);
    warnings.push(...serverProblems.filter(({ kind }) => kind !== "conflict").map(sentenceOf));
    if (recognizer.warning !== undefined) warnings.push(recognizer.warning);
    warnings.push(...primaries.flatMap(({ health }) => health?.warnings ?? []));
    for (const [replica, found] of this.replicas) {
      if (typeof found === "string") warnings.push(`${replica} is unreachable: ${found}.`);
      else if (found.refusal !== undefined) problems.push(found.refusal);
      else if (found.losses?.length) problems.push(...found.losses);
      else if (weakest(found.durability, durability) !== durability) {
        warnings.push(`${replica} would offer only ${found.durability}: give it the settings of its primary.`);
      }
    }
    const clocks = primaries.flatMap(({ health }) => health?.aheadMs ?? []);
    clocks.push(...this.replicas.flatMap(([, found]) => (typeof found === "string" ? [] : (found.aheadMs ?? []))));
    if (Math.max(...clocks.map(({ least }) => least)) - Math.min(...clocks.map(({ most }) => most)) > MAX_SKEW_MS) {
      warnings.push(`The clocks of ${shown} differ by over ${MAX_SKEW_MS} ms, which shifts timeouts and schedules.`);
    }
    return { problems, warnings };
  }

  private uncovered(): number {
    const { isCluster, shards } = this.router;
    const ranges = shards.flatMap(({ slots = [] }) => slots);
    return isCluster ? ranges.reduce((left, [first, last]) => left - (last - first + 1), SLOTS) : 0;
  }

  private async examineReplica(replica: HostPort): Promise<readonly [string, ServerHealth | string]> {
    const { probes, options } = this.router;
    const { address } = options;
    const shown = `The Redis replica at ${formatHostPort(replica)}`;
    try {
      const health = await probes.query(optionsFor(address, replica), async (redis) => {
        const found = await examine(redis, shown, address);
        // `examine` refuses every replica, as a transient problem. Clear that refusal, so that the permissions are
        // checked too.
        return permitted(
          redis,
          found.isTransient ? { ...found, refusal: undefined, isTransient: false } : found,
          shown,
          options,
        );
      });
      return [shown, health];
    } catch (error) {
      const refusal = barredBy(messageOf(error), shown);
      if (refusal === undefined) return [shown, messageOf(error)];
      return [shown, { durability: "redis_memory", refusal, isTransient: false, notices: [] }];
    }
  }
}
