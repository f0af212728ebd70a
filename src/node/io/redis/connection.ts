import { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import type { Logger } from "../../../core/kernel/logger.ts";
import { asError, messageOf } from "../../../core/kernel/thrown.ts";
import { nodeLimits } from "../../limits.ts";
import { optionsFor, type RedisAddress } from "./address.ts";
import type { DeploymentMemory } from "./deployment.ts";
import { isForbidden, RedisError, type RedisFailure, toRedisError, unreachable, withRemedy } from "./failures.ts";
import { barredBy, certificateRefusal, examine, type ServerHealth, type RedisDurability } from "./server-checks.ts";
import { Heartbeat } from "./heartbeat.ts";
import { permitted, type RedisUse } from "./permissions.ts";
import type { Recognizer } from "./recognizer.ts";

export interface RedisOptions {
  readonly address: RedisAddress;
  /** The name shown in `CLIENT LIST`. */
  readonly name: string;
  readonly log: Logger;
  readonly timings?: Partial<RedisTimings>;
  /** What the node stores in this Redis. It selects the required permissions and appears in messages. */
  readonly keeps: RedisUse;
  readonly clusterName: string;
  /** What the node remembers about the Redis installation that it has used. By default it starts with no knowledge. */
  readonly memory?: DeploymentMemory | undefined;
  /** The class of error to throw in place of {@link RedisError}. */
  readonly failWith?: new (code: RedisFailure, message: string) => Error;
}

export interface RedisTimings {
  /** How long startup waits for Redis before continuing without it. */
  readonly startMs: number;
  /** Requests wait during this first part of an outage, in case Redis is only restarting. */
  readonly outageGraceMs: number;
  /** The interval between heartbeat pings. */
  readonly beatMs: number;
  /** The interval between checks of the server's configuration. */
  readonly examineMs: number;
  /** Heartbeat timeout. */
  readonly silenceMs: number;
  /** Maximum reconnect delay. */
  readonly maxBackOffMs: number;
  /** Retry delay for a failed configuration check, for example while Redis is loading. */
  readonly recheckDelayMs: number;
  /** How long a write waits for replicas. WAIT blocks its connection, and thus the heartbeat. */
  readonly waitMs: number;
  /** How long shutdown waits for calls in flight. */
  readonly closeGraceMs: number;
  /**
   * How long the current primary must be unreachable before the node switches to one that most sentinels name without a
   * higher epoch. Those sentinels may have missed the last failover.
   */
  readonly lostPrimaryMs: number;
}

export const TIMINGS: RedisTimings = {
  startMs: 2_000,
  outageGraceMs: 5_000,
  beatMs: 1_000,
  examineMs: 5_000,
  silenceMs: 5_000,
  maxBackOffMs: 2_000,
  recheckDelayMs: 250,
  waitMs: 1_000,
  closeGraceMs: 1_000,
  lostPrimaryMs: nodeLimits.lostPrimaryMs,
};

export type RedisArgument = string | number | Buffer;

/**
 * What a command does. `read`: it is safe to repeat, so a lost reply is a definite failure. `change`: a lost reply
 * means `outcome_unknown`. `kept`: a change that also waits for the replicas of `--redis-wait`.
 */
export type Effect = "read" | "change" | "kept";

/**
 * Sends the commands for one key. It must call `next` before each command, because a slot that is being imported needs
 * an ASKING before every one.
 */
export type Send<T> = (next: () => Redis) => Promise<T>;

/**
 * The connection to one primary. It is in one of three states:
 *
 * - Away: Redis does not answer.
 * - Unhealthy: Redis is reachable, but its settings or permissions are unsuitable, or it belongs to another deployment.
 * - Usable: requests are sent, and the checks are repeated periodically.
 *
 * A missed heartbeat closes the connection and fails all calls in flight. Commands are never resent.
 */
export class RedisConnection {
  readonly redis: Redis;
  readonly shown: string;
  /** The result of the latest check of the server's configuration. Undefined while Redis is unreachable. */
  health: ServerHealth | undefined;
  /** The first attempt to connect has ended. */
  isTried = false;
  /** Start of the current outage; infinite while Redis is usable. */
  awaySinceMs = performance.now();
  private readonly timings: RedisTimings;
  private readonly heartbeat: Heartbeat;
  private readonly examining: ReturnType<typeof setInterval>;
  private again: ReturnType<typeof setTimeout> | undefined;
  private isExamining = false;
  /** The permission check has passed on this connection. */
  private isAllowed = false;
  /** Whether the last check on this connection found a primary of the Redis installation that this node uses. */
  private isAdmitted = false;
  /** `SELECT` failed, so this connection is on the wrong database. */
  private isOnWrongDatabase = false;
  private hasAnswered = false;
  private why = "it does not answer";
  /** Number of calls in flight. */
  private running = 0;
  private onIdle: (() => void) | undefined;
  private isClosed = false;
  /**
   * Incremented on each disconnect. WAIT covers only the writes that were sent on the same socket, so its reply proves
   * nothing about a write from before a reconnect.
   */
  private socket = 0;
  /** The WAIT that has not been sent yet. */
  private nextWait: Promise<number> | undefined;

  /**
   * Starts to connect.
   *
   * @param isInService whether the node already uses this Redis, so that a setting which can lose data is only reported
   * @param onChange runs when the state or its reason changes
   */
  constructor(
    private readonly options: RedisOptions,
    readonly server: HostPort,
    private readonly recognizer: Recognizer,
    private readonly isInService: () => boolean,
    private readonly onChange: (isBack: boolean) => void,
  ) {
    const { shown, topology } = options.address;
    this.shown = topology === undefined ? shown : `Redis at ${formatHostPort(server)}`;
    this.timings = { ...TIMINGS, ...options.timings };
    this.redis = new Redis({ ...this.clientOptions(), enableAutoPipelining: true });
    this.heartbeat = new Heartbeat(this.redis, this.timings);
    this.redis.on("error", (error: Error & { command?: { name?: string } }) => {
      this.failed(error);
      if (error.command?.name !== "select") return;
      // ioredis would otherwise continue on database 0.
      this.isOnWrongDatabase = true;
      this.redis.disconnect(true);
    });
    this.redis.on("close", () => this.lost("the connection was closed"));
    this.redis.on("ready", () => void this.examine());
    this.redis.connect().catch(() => {});
    this.heartbeat.start();
    this.examining = setInterval(() => void this.examine(), this.timings.examineMs);
  }

  /** The durability of Redis's current settings, or the weakest level while they are unknown. */
  get durability(): RedisDurability {
    return this.health?.durability ?? "redis_memory";
  }

  /** Options for opening a connection to the same instance. */
  clientOptions() {
    const { address, name } = this.options;
    const { maxBackOffMs } = this.timings;
    return {
      ...optionsFor(address, this.server),
      connectionName: name,
      lazyConnect: true,
      connectTimeout: 2_000,
      disconnectTimeout: 200,
      // The ready check reconnects in a loop if INFO is forbidden. `examine` replaces it.
      enableReadyCheck: false,
      // Otherwise ioredis could switch to a server that has not been examined.
      maintNotifications: "disabled" as const,
      // A command in flight may have run when the connection breaks. Only its caller knows whether a retry is safe.
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      maxRetriesPerRequest: 0,
      retryStrategy: (attempt: number) =>
        Math.min(maxBackOffMs, 20 * 2 ** Math.min(attempt, 10)) * (0.5 + Math.random() / 2),
    };
  }

  /** The last known reason why Redis is unusable. */
  get reason(): string {
    const { options, topology } = this.options.address;
    const rejection = certificateRefusal(this.why);
    if (rejection !== undefined) return `it ${rejection}`;
    const reason = withRemedy(this.why, options.tls !== undefined);
    if (topology === undefined || this.hasAnswered || !/ECONN|ETIMEDOUT|ENOTFOUND|UNREACH|not answer/.test(reason))
      return reason;
    const setting = topology.type === "cluster" ? "cluster-announce-ip" : "replica-announce-ip";
    return `${reason}; Redis announces this address, so behind NAT check its ${setting}`;
  }

  /**
   * Why Redis will stay unusable until an operator changes the settings of Redis or of this node. The text includes the
   * remedy.
   */
  get misconfiguration(): string | undefined {
    if (this.health?.refusal !== undefined && !this.health.isTransient) return this.health.refusal;
    return barredBy(this.why, this.shown);
  }

  /**
   * Whether requests fail at once instead of waiting. Under Sentinel or in a Cluster, they wait if the server is a
   * replica or belongs to another deployment, because a promotion or a new layout is likely to correct that soon.
   */
  get isRefused(): boolean {
    const { health } = this;
    if (health?.refusal === undefined || health.awaitsPeers === true) return false;
    return !(health.isTransient && this.options.address.topology !== undefined);
  }

  /**
   * The error message for writes that need replica confirmation, while the primary has too few replicas. Otherwise
   * undefined. Such writes are refused without being sent, because each WAIT would block the connection until it times
   * out, and delay receives and acks.
   */
  get shortage(): string | undefined {
    const { wait = 0 } = this.options.address;
    const replicas = this.health?.replicas ?? wait;
    if (replicas >= wait) return undefined;
    return `${this.shown} has ${replicas} of the ${wait} replicas that --redis-wait demands: bring them back, or lower it.`;
  }

  /** Whether requests can be sent. This also checks the status of ioredis, which changes before its `close` event. */
  get isUsable(): boolean {
    return this.awaySinceMs === Number.POSITIVE_INFINITY && this.redis.status === "ready";
  }

  /** The error for a request that cannot be sent. */
  outage(): RedisError {
    const refusal = this.health?.refusal;
    return refusal === undefined ? unreachable(this.shown, this.reason) : new RedisError("store_unavailable", refusal);
  }

  /**
   * @param isAsking the server is importing the key's slot, and serves it only right after ASKING
   * @throws a raw error, which the caller passes to {@link explained}
   */
  async send<T>(send: Send<T>, effect: Effect, isAsking: boolean): Promise<T> {
    const { redis, socket } = this;
    const wait = effect === "kept" ? (this.options.address.wait ?? 0) : 0;
    if (wait > 0 && this.shortage !== undefined) throw new RedisError("store_unavailable", this.shortage);
    this.running += 1;
    try {
      const reply = await send(() => {
        if (isAsking) redis.asking().catch(() => {});
        return redis;
      });
      if (wait === 0 || ((await this.confirmations(wait)) >= wait && socket === this.socket)) return reply;
      void this.examine();
      throw new RedisError(
        "outcome_unknown",
        `${this.shown} has applied the change, but fewer than ${wait} replicas confirmed it, so a failover may undo it.`,
      );
    } finally {
      this.running -= 1;
      if (this.running === 0) this.onIdle?.();
    }
  }

  /** Turns a failure of Redis into a {@link RedisError}. */
  explained(error: unknown, effect: Effect): unknown {
    if (error instanceof RedisError) return error;
    const failure = toRedisError(error, effect !== "read", this.shown);
    if (failure === undefined) return error;
    const message = messageOf(error);
    // Reconnect: after a failover the host name may resolve to the new primary.
    if (message.startsWith("READONLY")) this.redis.disconnect(true);
    // The ACL has changed. Recheck it, so that later errors name the missing permission.
    if (isForbidden(message)) {
      this.isAllowed = false;
      void this.examine();
    }
    return failure;
  }

  /** Waits up to `graceMs` for the calls in flight. */
  async close(graceMs: number): Promise<void> {
    this.isClosed = true;
    clearInterval(this.examining);
    clearTimeout(this.again);
    this.awaySinceMs = Number.NEGATIVE_INFINITY;
    this.why = "this node is shutting down";
    if (this.running > 0 && graceMs > 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout((this.onIdle = resolve), graceMs);
      await promise;
      clearTimeout(timer);
    }
    this.heartbeat.stop();
    this.redis.disconnect();
  }

  /**
   * Resolves with the number of replicas that have every write that Redis has answered so far. All callers in one
   * iteration of the event loop share one WAIT.
   */
  private confirmations(wanted: number): Promise<number> {
    return (this.nextWait ??= new Promise((resolve) => setImmediate(resolve)).then(() => {
      this.nextWait = undefined;
      return this.redis.wait(wanted, this.timings.waitMs).catch(() => 0);
    }));
  }

  private async examine(): Promise<void> {
    if (this.isExamining || this.isClosed || this.isOnWrongDatabase || this.redis.status !== "ready") return;
    this.isExamining = true;
    const { redis, shown, options, socket } = this;
    let isAgain = true;
    try {
      const before = this.health;
      const found = await examine(redis, shown, options.address);
      const allowed = this.isAllowed ? found : await permitted(redis, found, shown, options);
      const health = await this.admitted(allowed);
      // The cast undoes type narrowing: the connection may have been closed during the await.
      if (this.isClosed as boolean) return;
      if (socket !== this.socket) return;
      this.isAllowed ||= allowed === found && found.refusal === undefined;
      this.isAdmitted = health.refusal === undefined;
      this.health = health;
      this.isTried = this.hasAnswered = true;
      if (health.refusal === undefined) this.onRecovered(before);
      // The node is only waiting for its first peer. That is no outage, so a request gets the whole grace period.
      else if (health.awaitsPeers === true && health.isForeign !== true) this.awaySinceMs = performance.now();
      else this.onUnhealthy(health.refusal, before?.refusal);
      isAgain = this.shortage !== undefined || (health.isTransient && !this.isRefused);
    } catch (error) {
      this.failed(asError(error));
    } finally {
      this.isExamining = false;
      clearTimeout(this.again);
      if (isAgain && !this.isClosed) this.again = setTimeout(() => void this.examine(), this.timings.recheckDelayMs);
    }
  }

  private async admitted(health: ServerHealth): Promise<ServerHealth> {
    if (health.refusal !== undefined) return health;
    const { losses = [] } = health;
    if (losses.length > 0 && !this.isInService()) return { ...health, refusal: losses.join(" "), losses: [] };
    return {
      ...health,
      ...(await this.recognizer.admit(this.redis, this.server, this.shown, this.isAdmitted, health.runId)),
    };
  }

  private onRecovered(before: ServerHealth | undefined): void {
    const { log, address } = this.options;
    const { durability } = this;
    const findingsOf = (health: ServerHealth | undefined): string[] =>
      health === undefined || health.refusal !== undefined ? [] : [...health.notices, ...(health.losses ?? [])];
    const isUnknown = durability === "redis_memory" && address.allowsLoss !== true && this.health?.losses?.length === 0;
    if (isUnknown && !this.isUsable) {
      const finding = this.health?.hasNoAppendOnlyFile === true ? "has no append-only file" : "hides its settings";
      log.warn({ redis: this.shown }, `this Redis ${finding}, so check yourself that it keeps writes in a crash`);
    }
    for (const finding of findingsOf(this.health))
      if (!findingsOf(before).includes(finding)) log.warn({ redis: this.shown }, finding);
    if (this.shortage !== undefined && before?.replicas !== this.health?.replicas)
      log.warn({ redis: this.shown }, this.shortage);
    if (this.awaySinceMs === Number.POSITIVE_INFINITY) return;
    this.awaySinceMs = Number.POSITIVE_INFINITY;
    log.info({ redis: this.shown, durability }, `${this.options.keeps} are kept in Redis`);
    this.onChange(true);
  }

  private onUnhealthy(refusal: string, before: string | undefined): void {
    this.awaySinceMs = Math.min(this.awaySinceMs, performance.now());
    this.why = refusal;
    if (refusal !== before)
      this.options.log.error({ redis: this.shown }, `Redis is unsuitable for ${this.options.keeps}: ${refusal}`);
    this.onChange(false);
  }

  private failed(error: Error): void {
    // The message of `MaxRetriesPerRequestError` refers to ioredis options, which operators cannot set.
    this.why = error.name === "MaxRetriesPerRequestError" ? "it does not answer" : error.message;
    this.isTried = true;
    this.onChange(false);
  }

  private lost(reason: string): void {
    if (this.health !== undefined && !this.isClosed) this.recognizer.onConnectionLost();
    this.health = undefined;
    this.isAllowed = false;
    this.isAdmitted = false;
    this.isOnWrongDatabase = false;
    this.socket += 1;
    if (this.awaySinceMs !== Number.POSITIVE_INFINITY) return;
    this.awaySinceMs = performance.now();
    this.why = reason;
    this.options.log.warn({ redis: this.shown, reason }, `lost the connection to Redis for ${this.options.keeps}`);
    this.onChange(false);
  }
}
