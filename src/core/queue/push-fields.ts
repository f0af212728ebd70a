import { demand } from "../kernel/bytes.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { between, type Field, list, oneOf, optional, struct, text, type ValueOf, varint } from "../machine/fields.ts";

const secret = text(1, limits.maxPushSecretBytes);

/** Where a queue's messages are pushed to. The URL's credentials and query, the secrets and the headers are write-only. */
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

/** How many misses of a message are no failures (rule U8). It is outside the target, whose format is released. */
export const freeMisses = between(0, limits.maxFreeMisses);

/** `throttled`: the endpoint asks for a pause. `down`: it gives no verdict on any message. `failing`: it fails all of them. */
export type PushState = "working" | "throttled" | "down" | "failing";

const anyState = oneOf<PushState>(["working", "throttled", "down", "failing"]);
export const pushState: Field<PushState> = {
  write: anyState.write,
  read(reader, level = capability.pushHealth) {
    const state = anyState.read(reader);
    demand(state !== "failing" || supports(level, capability.pushHealth), "unknown code");
    return state;
  },
};

/** Whether messages wait for the endpoint. */
export function isStalled(state: PushState): state is "throttled" | "down" {
  return state === "throttled" || state === "down";
}

/** What the pusher last reported. The times are wall times. */
export const pushHealth = struct({
  state: pushState,
  /** When the state last changed. A change between `throttled` and `down` keeps it. */
  sinceMs: varint,
  failure: optional(struct({ atMs: varint, reason: text(0, limits.maxReasonBytes) })),
});
export type PushHealth = ValueOf<typeof pushHealth>;

/** `version` changes with the target, so that a pusher cannot act on one that has been replaced. */
export const storedPush = struct({ target: pushTarget, version: varint, health: pushHealth });
export type StoredPush = ValueOf<typeof storedPush> & { readonly freeMisses?: number | undefined };

/** @returns the time for which a pushed message stays in flight (rule U8) */
export function pushVisibilityMs({ timeoutMs }: PushTarget): number {
  // Clock rates may differ by 2 %.
  return Math.ceil((limits.maxPushStartMs + timeoutMs) * 1.02) + limits.pushSettleMs;
}
