import { demand } from "../kernel/bytes.ts";
import { supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { between, type Field, list, oneOf, optional, struct, text, type ValueOf, varint } from "../machine/fields.ts";
import { introduced } from "../migrate/introduced.ts";

const secret = text(1, limits.maxPushSecretBytes);

/** A queue's webhook. The URL's credentials and query, the secrets and the headers are write-only. */
export const pushTarget = struct({
  url: text(1, limits.maxPushUrlBytes),
  secret,
  previousSecret: optional(secret),
  headers: list(
    struct({ name: text(1, limits.maxPushHeaderBytes), value: text(0, limits.maxPushHeaderBytes) }),
    0,
    limits.maxPushHeaders,
  ),
  concurrency: between(1, limits.maxPushConcurrency),
  timeoutMs: between(limits.minPushTimeoutMs, limits.maxPushTimeoutMs),
});
export type PushTarget = ValueOf<typeof pushTarget>;

/**
 * How many of a message's misses (requests without an answer) do not count as failures (rule U8). It is not a field of
 * `pushTarget`, because that format is released and cannot change.
 */
export const freeMisses = between(0, limits.maxFreeMisses);

/**
 * The endpoint's health. `throttled`: the endpoint asks for a pause. `down`: it neither accepts nor rejects any
 * message. `failing`: it rejects all messages.
 */
export type PushState = "working" | "throttled" | "down" | "failing";

const anyState = oneOf<PushState>(["working", "throttled", "down", "failing"]);
export const pushState: Field<PushState> = {
  write: anyState.write,
  read(reader, level = introduced.pushHealth) {
    const state = anyState.read(reader);
    demand(state !== "failing" || supports(level, introduced.pushHealth), "unknown code");
    return state;
  },
};

/** Whether deliveries are held back until the endpoint recovers. */
export function isStalled(state: PushState): state is "throttled" | "down" {
  return state === "throttled" || state === "down";
}

/** The webhook's health, as last reported by the shard's leader, which sends the requests. The times are wall times. */
export const pushHealth = struct({
  state: pushState,
  /** When the state last changed. A change between `throttled` and `down` does not update this time. */
  sinceMs: varint,
  failure: optional(struct({ atMs: varint, reason: text(0, limits.maxReasonBytes) })),
});
export type PushHealth = ValueOf<typeof pushHealth>;

/** `version` changes with the target, so that the leader cannot act on a webhook that has been replaced. */
export const storedPush = struct({ target: pushTarget, version: varint, health: pushHealth });
export type StoredPush = ValueOf<typeof storedPush> & { readonly freeMisses?: number | undefined };

/** @returns the time for which a pushed message stays in flight (rule U8) */
export function pushVisibilityMs({ timeoutMs }: PushTarget): number {
  // Clock rates may differ by 2 %.
  return Math.ceil((limits.maxPushStartMs + timeoutMs) * 1.02) + limits.pushSettleMs;
}
