import { Redis } from "ioredis";
import { StartError } from "../../kernel/start-error.ts";
import type { PeerLogger } from "../peer/options.ts";
import { failureOf, isForbidden, RedisError, type RedisFailure, unreachable, withRemedy } from "./failures.ts";
import { barredBy, examine, type Fitness, type RedisDurability } from "./server-checks.ts";
import type { LuaFunction } from "./lua-function.ts";
import { Heartbeat } from "./heartbeat.ts";
import { missingRules, type RedisUse } from "./permissions.ts";
import { answerHasSubscribers } from "./quiet-tracing.ts";

export interface RedisAddress {
  /** Connection options for ioredis. */
  readonly options: {
    readonly host: string;
    readonly port: number;
    readonly db: number;
    readonly username?: string;
    readonly password?: string;
    readonly tls?: { readonly servername?: string };
  };
  /** The URL without credentials, for messages and logs. */
  readonly shown: string;
}

export interface RedisConnectionOptions {
  readonly address: RedisAddress;
  /** The name shown in `CLIENT LIST`. */
  readonly name: string;
  readonly log: PeerLogger;
  readonly timings?: Partial<RedisTimings>;
  /** What is stored there. It selects the required permissions and appears in messages. */
  readonly keeps: RedisUse;
  readonly clusterName: string;
  /** The class of error to throw in place of {@link RedisError}. */
  readonly failWith?: new (code: RedisFailure, message: string) => Error;
}

export interface RedisTimings {
  /** How long startup waits for Redis before continuing without it. */
  readonly startMs: number;
  /** Requests wait during this first part of an outage, in case Redis is only restarting. */
  readonly patienceMs: number;
  /** Heartbeat interval. `examineMs` is the interval between configuration checks. */
  readonly beatMs: number;
  readonly examineMs: number;
  /** Heartbeat timeout. */
  readonly silenceMs: number;
  /** Maximum reconnect delay. */
  readonly maxBackOffMs: number;
  /** Retry delay for a failed configuration check, for example while Redis is loading. */
  readonly againMs: number;
  /** How long shutdown waits for calls in flight. */
  readonly drainMs: number;
}

const TIMINGS: RedisTimings = {
  startMs: 2_000,
  patienceMs: 5_000,
  beatMs: 1_000,
  examineMs: 5_000,
  silenceMs: 5_000,
  maxBackOffMs: 2_000,
  againMs: 250,
  drainMs: 1_000,
};

export type RedisArgument = string | number | Buffer;

/** ioredis has these methods, but its type definitions omit them. */
interface Evaluating {
  evalshaBuffer(sha1: string, keys: number, ...inputs: RedisArgument[]): Promise<unknown>;
  evalBuffer(lua: string, keys: number, ...inputs: RedisArgument[]): Promise<unknown>;
}

/**
 * The connection to one Redis instance, which runs Lua scripts on it.
 *
 * It is in one of three states. Away: requests wait up to `patienceMs` into the outage, then fail. Unfit: Redis is
 * reachable, but its settings or permissions are unsuitable, and requests fail immediately. Usable: requests are sent,
 * and the settings are rechecked periodically. A missed heartbeat closes the connection and fails all calls in flight.
 * Commands are never resent.
 *
 * Support for Sentinel, Cluster or several instances would belong here: each script uses the keys of one hash tag.
 */
export class RedisConnection {
  readonly redis: Redis;
  private readonly timings: RedisTimings;
  private readonly heartbeat: Heartbeat;
  private fitness: Fitness | undefined;
  private examining: ReturnType<typeof setInterval> | undefined;
  private again: ReturnType<typeof setTimeout> | undefined;
  private isExamining = false;
  /** The permission check has passed on this connection. */
  private isAllowed = false;
  /** `SELECT` failed, so this connection is on the wrong database. */
  private isOnWrongDatabase = false;
  /** Start of the current outage; undefined while Redis is usable. */
  private awaySinceMs: number | undefined = performance.now();
  private why = "it does not answer";
  private readonly waiting = new Set<() => void>();
  /** Number of script calls in flight. */
  private running = 0;
  private isClosed = false;
  private readonly listeners: (() => void)[] = [];

  constructor(private readonly options: RedisConnectionOptions) {
    answerHasSubscribers();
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
  }

  /** The durability of Redis's current settings, or the weakest level while they are unknown. */
  get durability(): RedisDurability {
    return this.fitness?.durability ?? "redis_memory";
  }

  get shown(): string {
    return this.options.address.shown;
  }

  /** Options for opening a connection to the same instance. */
  clientOptions() {
    const { address, name } = this.options;
    const { maxBackOffMs } = this.timings;
    return {
      ...address.options,
      connectionName: name,
      lazyConnect: true,
      connectTimeout: 2_000,
      disconnectTimeout: 200,
      // The ready check reconnects in a loop if INFO is forbidden. `examine` replaces it.
      enableReadyCheck: false,
      // A command in flight may have run when the connection breaks. Only its caller knows whether a retry is safe.
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      maxRetriesPerRequest: 0,
      retryStrategy: (attempt: number) =>
        Math.min(maxBackOffMs, 20 * 2 ** Math.min(attempt, 10)) * (0.5 + Math.random() / 2),
    };
  }

  /**
   * Connects and waits up to `startMs`. An unreachable Redis does not prevent the node from starting.
   *
   * @throws {StartError} if Redis is reachable but misconfigured
   */
  async start(): Promise<void> {
    this.redis.connect().catch(() => {});
    this.heartbeat.start();
    this.examining = setInterval(() => void this.examine(), this.timings.examineMs);
    await this.changed(this.timings.startMs);
    const { fitness } = this;
    if (fitness?.refusal !== undefined && !fitness.isTransient) throw new StartError(fitness.refusal);
    const barred = barredBy(this.reason, this.shown);
    if (barred !== undefined) throw new StartError(barred);
    if (this.awaySinceMs === undefined) return;
    this.options.log.warn(
      { redis: this.shown, reason: this.reason },
      `Redis for ${this.options.keeps} is unreachable: requests that need it fail until it is back`,
    );
  }

  /** Non-fatal configuration problems, each with its remedy. */
  get notices(): readonly string[] {
    return this.fitness?.notices ?? [];
  }

  /** The last known reason why Redis is unusable. */
  get reason(): string {
    return withRemedy(this.why, this.options.address.options.tls !== undefined);
  }

  /** The configuration problem that makes Redis unusable, with its remedy, if one is known. */
  get refusal(): string | undefined {
    return this.fitness?.refusal;
  }

  /** Registers a listener that runs each time Redis becomes usable. */
  onBack(listener: () => void): void {
    this.listeners.push(listener);
  }

  /** Also checks the client's status, which changes before the `close` event. */
  get isUsable(): boolean {
    return this.awaySinceMs === undefined && this.redis.status === "ready";
  }

  /**
   * Runs a Lua script.
   *
   * @param isChange whether the script has effects, so that a lost reply means `outcome_unknown`
   * @throws {RedisError}
   */
  async run(
    what: LuaFunction,
    keys: readonly string[],
    inputs: readonly RedisArgument[],
    isChange = true,
  ): Promise<unknown> {
    if (!this.isUsable) await this.usable();
    this.running += 1;
    try {
      return await this.call(what, [...keys, ...inputs], keys.length);
    } catch (error) {
      throw this.explained(error, isChange);
    } finally {
      this.running -= 1;
      if (this.running === 0) this.tell();
    }
  }

  /** Runs plain Redis commands. @throws {RedisError} */
  async query<T>(question: (redis: Redis) => Promise<T>): Promise<T> {
    if (!this.isUsable) await this.usable();
    try {
      return await question(this.redis);
    } catch (error) {
      throw this.explained(error, false);
    }
  }

  /** Rejects new calls and drains those in flight. */
  async close(): Promise<void> {
    this.isClosed = true;
    clearInterval(this.examining);
    clearTimeout(this.again);
    this.awaySinceMs = Number.NEGATIVE_INFINITY;
    this.why = "this node is shutting down";
    const deadlineMs = performance.now() + this.timings.drainMs;
    while (this.running > 0 && performance.now() < deadlineMs) await this.changed(deadlineMs - performance.now());
    this.heartbeat.stop();
    this.redis.disconnect();
  }

  /** Calls the script by its hash, and sends its text if Redis has not cached it. */
  private async call({ sha1, lua }: LuaFunction, inputs: RedisArgument[], keys: number): Promise<unknown> {
    const redis = this.redis as unknown as Evaluating;
    try {
      return await redis.evalshaBuffer(sha1, keys, ...inputs);
    } catch (error) {
      if (!(error instanceof Error) || !error.message.startsWith("NOSCRIPT")) throw error;
      return redis.evalBuffer(lua, keys, ...inputs);
    }
  }

  private explained(error: unknown, isChange: boolean): unknown {
    const failure = failureOf(error, isChange, this.shown);
    if (failure === undefined) return error;
    const message = error instanceof Error ? error.message : "";
    // Reconnect: after a failover the host name may resolve to the new primary.
    if (message.startsWith("READONLY")) this.redis.disconnect(true);
    // The ACL has changed. Recheck it, so that later errors name the missing permission.
    if (isForbidden(message)) {
      this.isAllowed = false;
      void this.examine();
    }
    return this.reported(failure);
  }

  private reported({ code, message }: RedisError): Error {
    return new (this.options.failWith ?? RedisError)(code, message);
  }

  /** Waits out a brief outage. @throws {RedisError} */
  private async usable(): Promise<void> {
    const deadlineMs = (this.awaySinceMs ?? performance.now()) + this.timings.patienceMs;
    while (!this.isUsable) {
      const leftMs = deadlineMs - performance.now();
      if (this.fitness?.refusal !== undefined)
        throw this.reported(new RedisError("store_unavailable", this.fitness.refusal));
      if (leftMs <= 0) throw this.reported(unreachable(this.shown, this.reason));
      await this.changed(leftMs);
    }
  }

  /** Resolves at the next state change or after the timeout. */
  private async changed(withinMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.waiting.add(resolve);
    const timer = setTimeout(resolve, withinMs);
    await promise;
    clearTimeout(timer);
    this.waiting.delete(resolve);
  }

  private tell(): void {
    for (const resolve of this.waiting) resolve();
  }

  private async examine(): Promise<void> {
    if (this.isExamining || this.isClosed || this.isOnWrongDatabase || this.redis.status !== "ready") return;
    this.isExamining = true;
    try {
      const before = this.fitness;
      const fitness = await this.permitted(await examine(this.redis, this.shown));
      this.fitness = fitness;
      if (fitness.refusal !== undefined) this.unfit(fitness.refusal, before?.refusal);
      else this.back(before);
    } catch (error) {
      this.failed(error instanceof Error ? error : new Error(String(error)));
      clearTimeout(this.again);
      if (!this.isClosed) this.again = setTimeout(() => void this.examine(), this.timings.againMs);
    } finally {
      this.isExamining = false;
    }
  }

  /** Adds missing permissions to `fitness`. */
  private async permitted(fitness: Fitness): Promise<Fitness> {
    if (this.isAllowed || fitness.refusal !== undefined) return fitness;
    const { needed, news } = await missingRules(this.redis, this.options.keeps, this.options.clusterName);
    this.isAllowed = needed.length + news.length === 0;
    const user = this.options.address.options.username ?? "default";
    const remedy = `To allow it: ACL SETUSER ${user} ${[...needed, ...news].join(" ")}`;
    if (needed.length > 0) {
      return { ...fitness, refusal: `${this.shown} denies permissions that ${this.options.keeps} need. ${remedy}` };
    }
    if (news.length === 0) return fitness;
    const notice = `${this.shown} denies pub/sub, so nodes poll for messages once a second. ${remedy}`;
    return { ...fitness, notices: [...fitness.notices, notice] };
  }

  private back(before: Fitness | undefined): void {
    const { log } = this.options;
    const { durability } = this;
    if (before?.durability !== durability && durability === "redis_memory") {
      log.warn(
        { redis: this.shown, durability },
        "this Redis may lose acknowledged writes when it stops: set appendonly yes, appendfsync always or everysec, and no-appendfsync-on-rewrite no",
      );
    }
    for (const notice of this.notices)
      if (before?.notices.includes(notice) !== true) log.warn({ redis: this.shown }, notice);
    if (this.awaySinceMs === undefined) return;
    this.awaySinceMs = undefined;
    log.info({ redis: this.shown, durability }, `${this.options.keeps} are kept in Redis`);
    this.tell();
    for (const listener of this.listeners) listener();
  }

  private unfit(refusal: string, before: string | undefined): void {
    this.awaySinceMs ??= performance.now();
    this.why = refusal;
    if (refusal !== before)
      this.options.log.error({ redis: this.shown }, `Redis is unsuitable for ${this.options.keeps}: ${refusal}`);
    this.tell();
  }

  private failed(error: Error): void {
    // That error's message is about ioredis options, which operators cannot set.
    this.why = error.name === "MaxRetriesPerRequestError" ? "it does not answer" : error.message;
    this.tell();
  }

  private lost(reason: string): void {
    this.fitness = undefined;
    this.isAllowed = false;
    this.isOnWrongDatabase = false;
    if (this.awaySinceMs !== undefined) return;
    this.awaySinceMs = performance.now();
    this.why = reason;
    this.options.log.warn({ redis: this.shown, reason }, `lost the connection to Redis for ${this.options.keeps}`);
  }
}
