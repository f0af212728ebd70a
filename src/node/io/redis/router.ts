/**
 * The Redis client of the Redis queues and of the cache's store. Each of them has its own {@link RedisRouter}, which
 * works with a single server, with Sentinel and with Redis Cluster. docs/internals/redis.md explains how a node chooses
 * its servers, and rule U7 says why it must not use the wrong ones.
 *
 * Terms:
 *
 * - A *deployment* is one Redis installation: a server, a primary with its replicas and sentinels, or a Cluster.
 * - A *shard* is a Redis primary with its replicas, not one of mufakat's Raft groups.
 * - A *layout* is the list of shards that one sentinel or Cluster node reports. The node *follows* a layout by routing
 *   its commands to those primaries.
 * - The *seeds* are the servers that the `--redis` URL names.
 * - The *mark* is a key with a random id that nodes write into their deployment, to recognize it later (mark.ts).
 * - A *refusal* is the reason why the node does not use a server that it can reach, worded for the operator.
 *
 * Discovery runs in the background:
 *
 * 1. A `Locator` polls for layouts over `ProbeConnections`: sentinels.ts for Sentinel, cluster-locator.ts for a
 *    Cluster. A single server needs none.
 * 2. The `Recognizer` reads the mark of each layout, and rejects the layouts of other deployments. The decisions are
 *    pure functions: deployment.ts accepts layouts, and primary-decision.ts chooses when sentinels disagree.
 * 3. The router opens a `RedisConnection` to each primary of the accepted layout.
 * 4. Before its first request, and periodically afterwards, a connection *examines* its server. It checks the settings
 *    (server-checks.ts), the ACL (permissions.ts), the mark and its owners (ownership.ts). heartbeat.ts closes a connection that hangs.
 *
 * A request enters through `run` or `query`. The router picks the connection for its key, waits through a short outage,
 * and follows a Cluster's redirections. failures.ts turns an error into either a definite failure or `outcome_unknown`.
 * health.ts examines the replicas, and reports the state of the whole deployment.
 */
import type { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import type { Sender } from "../../../core/kernel/interrupt.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { ClusterLocator } from "./cluster-locator.ts";
import { slotOf, SLOTS } from "./cluster-slots.ts";
import {
  type Effect,
  type RedisArgument,
  RedisConnection,
  type RedisOptions,
  type RedisTimings,
  type Send,
  TIMINGS,
} from "./connection.ts";
import { detourOf, RedisError, unreachable } from "./failures.ts";
import { ProbeConnections, type Locator, type RedisShard, type ServerProblem } from "./probe-connections.ts";
import type { LuaFunction } from "./lua-function.ts";
import { Recognizer } from "./recognizer.ts";
import { Sentinels } from "./sentinels.ts";
import { type RedisDurability, weakest } from "./server-checks.ts";

/** ioredis has these methods, but its type definitions omit them. */
interface Evaluating {
  evalshaBuffer(sha1: string, keys: number, ...inputs: RedisArgument[]): Promise<unknown>;
  evalBuffer(lua: string, keys: number, ...inputs: RedisArgument[]): Promise<unknown>;
}

/** The longest delay before a request is retried while its slot moves or its primary is replaced. */
const RETRY_MS = 50;
const LATE = "The change waited too long for Redis, and could have undone a later one. It had no effect.";

/**
 * Sends each command to the primary of its key: the single server, the primary that the sentinels name, or the owner of
 * the slot in a Cluster. During the first `outageGraceMs` of an outage, a request waits for a usable primary.
 *
 * A command is sent again only if it is certain not to have run (rule Q2). The Cluster and Sentinel modes of ioredis 6
 * cannot be used for that. Its Cluster mode resends a command whose reply was lost, and with pipelining it does not
 * follow a moved slot. Its Sentinel mode keeps writing to a replaced primary, or with `failoverDetector` can stop
 * reconnecting.
 */
export class RedisRouter {
  /** The primaries and their replicas, as last reported. */
  shards: readonly RedisShard[] = [];
  /** The connections to the primaries of {@link shards}, in the same order. */
  primaries: readonly RedisConnection[] = [];
  /** The problems that the latest poll of the sentinels or Cluster nodes has found. */
  serverProblems: readonly ServerProblem[] = [];
  /** How many primaries this node has stopped using since the start, for example by a failover. */
  replaced = 0;
  readonly isCluster: boolean;
  readonly probes: ProbeConnections;
  readonly recognizer: Recognizer;
  readonly timings: RedisTimings;
  private readonly locator: Locator | undefined;
  private readonly connections = new Map<string, RedisConnection>();
  /** The connection to each slot's primary. Without a Cluster, every key has slot 0. */
  private readonly owners: (RedisConnection | undefined)[];
  /**
   * Connections to the targets of MOVED and ASK redirections since the last list of shards arrived. They stay open
   * through the next list, which may not list those servers yet.
   */
  private readonly named = new Set<RedisConnection>();
  private readonly createdAtMs = performance.now();
  private locateAtMs = 0;
  private timer: ReturnType<typeof setInterval> | undefined;
  private isClosed = false;
  /** Set once all primaries have been usable together. */
  private isInService = false;
  private readonly waiting = new Set<() => void>();
  private readonly listeners: ((isBack: boolean) => void)[] = [];

  constructor(readonly options: RedisOptions) {
    const { address, name } = options;
    const { topology } = address;
    const follow = (shards: readonly RedisShard[]): void => this.follow(shards);
    this.timings = { ...TIMINGS, ...options.timings };
    this.probes = new ProbeConnections(name);
    this.recognizer = new Recognizer(options, this.probes);
    this.isCluster = topology?.type === "cluster";
    this.owners = Array.from({ length: this.isCluster ? SLOTS : 1 }, () => undefined);
    this.locator =
      topology?.type === "sentinel"
        ? new Sentinels(address, topology, this.probes, this.recognizer, this.timings.lostPrimaryMs, follow)
        : topology && new ClusterLocator(address, topology.seeds, this.probes, this.recognizer, follow);
  }

  /** The durability of the weakest usable primary, or `redis_memory` if none is usable. */
  get durability(): RedisDurability {
    let found: RedisDurability | undefined;
    for (const each of this.connections.values()) if (each.isUsable) found = weakest(each.durability, found);
    return found ?? "redis_memory";
  }

  /**
   * How many replicas have confirmed each successful write with the effect `kept` (`--redis-wait`). Undefined if no
   * confirmation is required.
   */
  get replicas(): number | undefined {
    return this.options.address.wait || undefined;
  }

  /** Why no primary is known. */
  get reason(): string {
    return this.serverProblems.map(({ text }) => text).join("; ") || "it does not answer";
  }

  /**
   * Connects, and waits for the first results. An unreachable Redis does not prevent the node from starting.
   *
   * @throws {StartError} if Redis is reachable but misconfigured
   */
  async start(): Promise<void> {
    const { address, log, keeps } = this.options;
    if (this.locator === undefined) this.follow([{ primary: address.options, replicas: [] }]);
    else {
      await this.locate();
      this.timer = setInterval(() => this.tick(), this.timings.recheckDelayMs);
    }
    const deadlineMs = performance.now() + this.timings.startMs;
    while (this.primaries.some(({ isTried }) => !isTried) && performance.now() < deadlineMs) await this.changed();
    const refused =
      this.primaries.length === 0 ? this.serverProblems.find(({ kind }) => kind === "refusal") : undefined;
    if (refused !== undefined) throw new StartError(`${address.shown} is unusable, because ${refused.text}.`);
    for (const { misconfiguration } of this.primaries) if (misconfiguration) throw new StartError(misconfiguration);
    const away = this.primaries.filter(
      ({ isUsable, health }) => !isUsable && health?.isForeign !== true && health?.awaitsPeers !== true,
    );
    for (const { shown, reason } of this.primaries.length === 0 ? [{ ...address, reason: this.reason }] : away) {
      log.warn(
        { redis: shown, reason },
        `Redis for ${keeps} is unreachable: requests that need it fail until it is back`,
      );
    }
  }

  /**
   * Registers a listener for changes in the state of the connections. `isBack` is true if keys are available again
   * after an outage. Another server may then serve them, and it may lack the latest writes. A slot migration does not
   * count as a change, because the slot's keys move with it.
   */
  onChange(listener: (isBack: boolean) => void): void {
    this.listeners.push(listener);
  }

  /** Whether a command with this key and effect would be sent at once, without waiting or being refused. */
  isUsable(key: string, effect: Effect = "read"): boolean {
    const connection = this.ownerOf(key);
    return connection?.isUsable === true && (effect !== "kept" || connection.shortage === undefined);
  }

  /**
   * Runs a Lua script by its hash, and sends its text if the server has not cached it.
   *
   * @param sender the client that issued the write. If it may have given up meanwhile, for example while the request
   * waited for a connection, the script is not sent, because it could overwrite a newer write (rule Q5)
   * @throws {RedisError}
   */
  run(
    what: LuaFunction,
    keys: readonly string[],
    inputs: readonly RedisArgument[],
    effect: Effect,
    sender?: Sender,
  ): Promise<unknown> {
    return this.route(keys[0] ?? "", effect, async (connected) => {
      const next = (): Redis => {
        if (sender?.isLate === true) throw new RedisError("store_unavailable", LATE);
        return connected();
      };
      try {
        return await (next() as unknown as Evaluating).evalshaBuffer(what.sha1, keys.length, ...keys, ...inputs);
      } catch (error) {
        if (!(error instanceof Error) || !error.message.startsWith("NOSCRIPT")) throw error;
        return (next() as unknown as Evaluating).evalBuffer(what.lua, keys.length, ...keys, ...inputs);
      }
    });
  }

  /** Runs one plain command on one key. @throws {RedisError} */
  query<T>(key: string, command: (redis: Redis, key: string) => Promise<T>, effect: Effect = "read"): Promise<T> {
    return this.route(key, effect, (next) => command(next(), key));
  }

  /** Rejects new calls and waits for those in flight. */
  async close(): Promise<void> {
    this.isClosed = true;
    clearInterval(this.timer);
    this.probes.close();
    await Promise.all([...this.connections.values()].map((each) => each.close(this.timings.closeGraceMs)));
  }

  private ownerOf(key: string): RedisConnection | undefined {
    return this.owners[this.isCluster ? slotOf(key) : 0];
  }

  private async route<T>(key: string, effect: Effect, send: Send<T>): Promise<T> {
    const { outageGraceMs } = this.timings;
    const startedAtMs = performance.now();
    /** The server that is importing the key's slot. */
    let importer: HostPort | undefined;
    for (let detours = 0; ;) {
      const connection = importer === undefined ? this.ownerOf(key) : this.redirectedTo(importer);
      if (connection?.isUsable !== true) {
        const sinceMs = Math.min(startedAtMs, connection === undefined ? this.createdAtMs : connection.awaySinceMs);
        const isOver = performance.now() - sinceMs >= outageGraceMs || connection?.isRefused === true || this.isClosed;
        if (isOver) throw this.reported(connection?.outage() ?? this.unowned(key));
        // A redirection has pointed this slot at a server of another deployment. Only a new list of shards corrects
        // that, so poll for one at the next tick.
        if (connection?.health?.isForeign === true) this.locateAtMs = 0;
        await this.changed();
        continue;
      }
      try {
        return await connection.send(send, effect, importer !== undefined);
      } catch (error) {
        const failure = connection.explained(error, effect);
        const detour = this.locator && !this.isClosed ? detourOf(error, connection.server) : undefined;
        if (detour === undefined || performance.now() - startedAtMs >= outageGraceMs) throw this.reported(failure);
        importer = detour.type === "ask" ? detour.to : undefined;
        if (detour.type === "moved") this.owners[slotOf(key)] = this.redirectedTo(detour.to);
        if (detour.type !== "ask") this.locateAtMs = 0;
        // Two servers can briefly redirect to each other. Pause after two redirections to avoid a tight loop.
        if (detour.type === "later" || ++detours > 2) await this.changed();
      }
    }
  }

  private unowned(key: string): RedisError {
    const { shown } = this.options.address;
    if (this.primaries.length === 0) return unreachable(shown, this.reason);
    return new RedisError("store_unavailable", `${shown} has no primary for slot ${slotOf(key)}: assign all slots.`);
  }

  private reported(error: unknown): unknown {
    const { failWith } = this.options;
    return failWith && error instanceof RedisError ? new failWith(error.code, error.message) : error;
  }

  private tick(): void {
    const isWhole = this.primaries.length > 0 && this.primaries.every(({ isUsable }) => isUsable);
    if (!isWhole || performance.now() >= this.locateAtMs) void this.locate();
  }

  private async locate(): Promise<void> {
    // Sentinels are polled more often: a Cluster redirects a misrouted command, but a replaced primary would run it.
    this.locateAtMs = performance.now() + (this.isCluster ? this.timings.examineMs : this.timings.beatMs);
    this.serverProblems = (await this.locator?.locate()) ?? [];
  }

  private follow(shards: readonly RedisShard[]): void {
    if (this.isClosed) return;
    const before = this.primaries;
    const served = this.servedSlots();
    this.shards = shards;
    this.owners.fill(undefined);
    this.primaries = shards.map(({ primary, slots = [[0, 0]] }) => {
      const connection = this.connectionTo(primary);
      for (const [first, last] of slots) this.owners.fill(connection, first, last + 1);
      return connection;
    });
    for (const [key, connection] of this.connections) {
      if (this.primaries.includes(connection) || this.named.has(connection)) continue;
      this.connections.delete(key);
      // Under Sentinel, close without waiting for calls in flight. The old primary would acknowledge writes that it
      // discards when it becomes a replica.
      void connection.close(this.isCluster ? this.timings.closeGraceMs : 0);
    }
    this.named.clear();
    const gone = before.filter((connection) => !this.primaries.includes(connection));
    if (gone.length === 0) {
      // A repair of the Cluster can give a lost primary's slots to the remaining primaries. No connection changes its
      // state then, so the listeners must be told here that those keys are available again.
      if (this.servedSlots() > served) this.tell(true);
      return;
    }
    this.replaced += gone.length;
    const primaries = shards.map(({ primary }) => formatHostPort(primary));
    this.options.log.warn({ redis: this.options.address.shown, primaries }, "the primaries of Redis have changed");
    this.tell(this.isCluster);
  }

  private servedSlots(): number {
    const usable = new Set([...this.connections.values()].filter(({ isUsable }) => isUsable));
    return this.owners.reduce((sum, owner) => sum + Number(owner !== undefined && usable.has(owner)), 0);
  }

  private redirectedTo(server: HostPort): RedisConnection | undefined {
    if (this.isClosed) return undefined;
    const connection = this.connectionTo(server);
    this.named.add(connection);
    return connection;
  }

  private connectionTo(server: HostPort): RedisConnection {
    const key = formatHostPort(server);
    const connection =
      this.connections.get(key) ??
      new RedisConnection(
        this.options,
        server,
        this.recognizer,
        () => this.isInService,
        (is) => this.tell(is),
      );
    this.connections.set(key, connection);
    return connection;
  }

  /** Resolves when any connection changes its state, or after `RETRY_MS`. */
  private async changed(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.waiting.add(resolve);
    const timer = setTimeout(resolve, RETRY_MS);
    await promise;
    clearTimeout(timer);
    this.waiting.delete(resolve);
  }

  private tell(isBack: boolean): void {
    this.isInService ||= this.primaries.length > 0 && this.primaries.every(({ isUsable }) => isUsable);
    for (const resolve of this.waiting) resolve();
    if (!this.isClosed) for (const listener of this.listeners) listener(isBack);
  }
}
