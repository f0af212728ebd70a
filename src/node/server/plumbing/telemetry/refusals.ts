import type { ApiError } from "../../../../api/errors.ts";
import { JsonText } from "../../../../api/json-text.ts";
import type { nodeObstacles } from "../../../../api/monitor.ts";
import type { Operation, OperationOutput } from "../../../../api/operation.ts";
import { limits } from "../../../../core/kernel/limits.ts";

type Refusal = OperationOutput<typeof nodeObstacles>["refusals"][number];
type Fields = Readonly<Record<string, unknown>>;

interface Series extends Omit<Refusal, "first_ms" | "last_ms"> {
  readonly firstAtMs: number;
  readonly lastAtMs: number;
}

/** The limits on stored data. The others say that a request is too large, or that the node is busy for a moment. */
const CAPACITY_LIMITS: ReadonlySet<unknown> = new Set([
  ...["maxLocks", "maxHolds", "maxFences"],
  ...["queueMaxMessages", "queueMaxBytes", "maxQueues", "maxMessages", "maxQueuedBytes", "maxDedupeIds"],
  // A full job queue or shard shows in the replicas. The error `maxKeptJobBytes` does not even tell the two apart.
  "maxJobQueues",
  ...["topicMaxBytes", "maxTopics", "maxShardTopicBytes", "maxTopicBatches"],
  ...["maxStores", "maxShardStoreKeys", "maxShardStoreBytes", "maxLanes", "blockedTarget"],
]);
const SUBSYSTEMS = ["locks", "queues", "jobs", "topics", "stores"] as const;
/** A shorter wait for a lock only tests whether the lock is free, and expects a refusal. */
const MIN_WAIT_MS = 1_000;

/**
 * Remembers the requests that this node has lately refused for lack of room, and the waits for locks that have timed
 * out. They leave no trace in the replicated state, although they show that an application is stuck.
 */
export class Refusals {
  /** The least recently refused comes first. */
  private readonly series = new Map<string, Series>();

  /** @param input the request's validated input */
  note({ access, payload }: Operation, input: unknown, error: ApiError, startMs: number, nowMs: number): void {
    const { code, details = {}, message } = error;
    const hasWaited = code === "lock_held" && Number((input as Fields)["timeout"]) >= MIN_WAIT_MS;
    if (!hasWaited && !(code === "limit" && CAPACITY_LIMITS.has(details["limit"]))) return;
    const subsystem = SUBSYSTEMS.find((each) => each === access.scope);
    // The cast is safe: the input has passed the operation's schema.
    const name = details["lock_name"] ?? access.names?.(input as never)[0];
    if (subsystem === undefined || typeof name !== "string") return;
    const reason = hasWaited ? code : String(details["limit"]);
    const key = `${subsystem} ${reason} ${name}`;
    const known = this.series.get(key);
    const { count = 0, firstAtMs = startMs } = known !== undefined && isRecent(known, nowMs) ? known : {};
    const size = sizeOf(payload, input as Fields);
    this.series.delete(key);
    this.series.set(key, { subsystem, name, reason, message, ...size, count: count + 1, firstAtMs, lastAtMs: nowMs });
    if (this.series.size > limits.maxObstacles) this.series.delete(this.series.keys().next().value ?? key);
  }

  recent(nowMs: number): Refusal[] {
    return [...this.series.values()]
      .filter((series) => isRecent(series, nowMs))
      .map(({ firstAtMs, lastAtMs, ...rest }) => ({
        ...rest,
        first_ms: Math.round(nowMs - firstAtMs),
        last_ms: Math.round(nowMs - lastAtMs),
      }));
  }
}

function isRecent({ lastAtMs }: Series, nowMs: number): boolean {
  return nowMs - lastAtMs < limits.refusalKeepMs;
}

function sizeOf(payload: Operation["payload"], input: Fields): Pick<Refusal, "items" | "bytes"> {
  const items = payload !== undefined && "list" in payload ? (input[payload.list] as readonly Fields[]) : [input];
  let bytes = 0;
  for (const { data, key } of items)
    bytes += (data instanceof JsonText ? data.bytes.length : 0) + (typeof key === "string" ? key.length : 0);
  return { items: items.length, bytes };
}
