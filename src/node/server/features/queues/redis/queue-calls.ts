import { NO_BOUNDS, type QueueBounds } from "../../../../../core/queue/bounds.ts";
import type { ChangeOptions } from "../backend.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { Effect, RedisArgument } from "../../../../io/redis/connection.ts";
import type { RedisRouter } from "../../../../io/redis/router.ts";
import { type QueueFunction, queueFunctions } from "./functions.ts";
import type { RedisKeys } from "./keys.ts";
import type { BasicCommand } from "../../../../../core/queue/commands.ts";
import { fingerprint } from "../../../../../core/shard/commands.ts";
import { shapeOf } from "../../../../../core/shard/request-ids.ts";
import { refusal } from "../../../plumbing/shards/shard-client.ts";
import { asStep } from "../../../plumbing/telemetry/tracing/trace.ts";
import type { QueueIndex } from "./queue-index.ts";
import { type Answer, left, Upkeep } from "./upkeep.ts";

export interface CallOptions {
  /** Extra keys, passed after the queue's own. */
  readonly keys?: readonly string[];
  /** The client's idempotency key or request id, and the command that a retry must match. */
  readonly idempotency?: { readonly options: ChangeOptions; readonly command: BasicCommand };
  /** The call is safe to repeat, so a lost reply is a definite failure. */
  readonly isRead?: boolean;
  /**
   * The kinds of work that a script may leave unfinished ({@link left}) and that would make the reply incomplete. If
   * the script reports any of them, that work is finished first and the script is called again.
   */
  readonly needs?: number;
}

/**
 * The scripts that wait for Redis replicas to confirm their writes. The others need not: if a failover undoes one of
 * them, a message is merely delivered again.
 */
const KEPT: ReadonlySet<QueueFunction> = new Set([
  ...(["publish", "configure", "pause", "purge", "redrive", "drop"] as const),
  ...(["setSchedule", "removeSchedule", "fireSchedule"] as const),
]);

/** The scripts that include lua/bounds.lua, and so take the default bounds as their last arguments. */
const BOUNDED: ReadonlySet<QueueFunction> = new Set(["publish", "fireSchedule", "statistics"]);

/**
 * Calls queue scripts, and handles idempotency keys, the index of queue names, and the work that a script leaves
 * unfinished.
 */
export class QueueCalls {
  readonly defaultBounds: DefaultBounds;
  private readonly upkeep: Upkeep;

  constructor(
    readonly router: RedisRouter,
    readonly keys: RedisKeys,
    private readonly index: QueueIndex,
    /** Returns a cluster-wide unique id for an index rebuild. */
    nextMark: () => string,
  ) {
    this.defaultBounds = new DefaultBounds(router, keys);
    this.upkeep = new Upkeep((name, queue, inputs) => this.invoke(name, queue, inputs, {}), nextMark);
  }

  /** @throws {QueueError} */
  async call(
    name: QueueFunction,
    queue: string,
    inputs: readonly RedisArgument[],
    options: CallOptions = {},
  ): Promise<unknown> {
    const answer = await this.invoke(name, queue, inputs, options);
    if (answer.left === left.nothing) return answer.reply;
    const finished = this.upkeep.finish(queue, answer.left);
    if ((answer.left & (options.needs ?? left.nothing)) === 0) return answer.reply;
    await finished;
    return (await this.invoke(name, queue, inputs, options)).reply;
  }

  /** Whether the Redis server that holds the queue is usable, so that a call would be sent at once. */
  isUsable(queue: string, effect?: Effect): boolean {
    return this.router.isUsable(this.keys.one(queue, "state"), effect);
  }

  /** Rebuilds the index of a queue's grouped and delayed messages. */
  arrange(queue: string): Promise<void> {
    return this.upkeep.arrange(queue);
  }

  /** The script's second argument, and the key that holds the reply for retries. */
  private retryInputs(queue: string, idempotency: CallOptions["idempotency"]): [RedisArgument, ...string[]] {
    if (idempotency === undefined) return [""];
    const { command, options } = idempotency;
    const { requestId: id, idempotencyKey: key } = options;
    if (id !== undefined) return [`${id.sequence}:${id.floor}:${shapeOf(command)}`, this.keys.client(queue, id.client)];
    return key === undefined ? [""] : [fingerprint(command), this.keys.idempotency(queue, key)];
  }

  private async invoke(
    name: QueueFunction,
    queue: string,
    inputs: readonly RedisArgument[],
    { idempotency, isRead = false, keys: own = [] }: CallOptions,
  ): Promise<Answer> {
    const [print, ...places] = this.retryInputs(queue, idempotency);
    const keys = [...this.keys.of(queue), ...own, ...places];
    try {
      const all = [this.keys.news, print, ...inputs];
      if (BOUNDED.has(name)) all.push(...this.defaultBounds.inputs);
      const effect = isRead ? "read" : KEPT.has(name) ? "kept" : "change";
      const sender = idempotency?.options.sender;
      const answer = await asStep("redis", this.router.run(queueFunctions[name], keys, all, effect, sender));
      const [isListed, reply, rest] = answer as [number, unknown, number];
      // The operation has succeeded even if adding the queue to the index of names fails. The next call tries again.
      if (isListed === 0) await this.index.add(queue).catch(() => {});
      this.index.used(queue);
      return { reply, left: rest };
    } catch (error) {
      throw explained(error);
    }
  }
}

/** Maps a script's own errors to those of the embedded queues. */
function explained(error: unknown): unknown {
  if (error instanceof QueueError || !(error instanceof Error)) return error;
  const [code, detail = ""] = error.message.split(" ", 2);
  if (code === "LIMIT") return refusal({ type: "error", code: "limit", limit: detail });
  if (code === "STALE") return refusal({ type: "error", code: "stale_request" });
  if (code === "MISMATCH") return refusal({ type: "error", code: "request_id_reused" });
  if (code === "REUSED") return refusal({ type: "error", code: "idempotency_key_reused" });
  return error;
}

/**
 * The default bounds for queues that set none. Their Redis key is outside every queue's hash tag, so no script can read
 * it. Each node therefore keeps a copy and passes it to the scripts.
 */
class DefaultBounds {
  private known: QueueBounds = NO_BOUNDS;

  constructor(
    private readonly router: RedisRouter,
    private readonly keys: RedisKeys,
  ) {}

  /** The last arguments of a script that includes bounds.lua. */
  get inputs(): readonly number[] {
    return [this.known.maxMessages, this.known.maxBytes];
  }

  async read(): Promise<QueueBounds> {
    const [messages, bytes] = await this.router.query(this.keys.defaultBounds, (redis, key) =>
      redis.hmget(key, "maxMessages", "maxBytes"),
    );
    return (this.known = { maxMessages: Number(messages ?? 0), maxBytes: Number(bytes ?? 0) });
  }

  /** Reloads the copy. Never rejects: after a failure, the old copy stays in use until the next call. */
  async refresh(): Promise<void> {
    if (this.router.isUsable(this.keys.defaultBounds)) await this.read().catch(() => {});
  }

  async write(changes: Partial<QueueBounds>): Promise<void> {
    if (Object.keys(changes).length === 0) return;
    await this.router.query(this.keys.defaultBounds, (redis, key) => redis.hset(key, changes), "kept");
    await this.refresh();
  }
}
