import type { OperationInput } from "../../../api/operation.ts";
import {
  changeSettings,
  pauseQueue,
  purgeQueue,
  readSettings,
  redriveQueue,
  resumeQueue,
} from "../../../api/queues/control.ts";
import type { QueueSettings } from "../../../kernel/queue-settings.ts";
import type { Register } from "../../dispatch/handler.ts";
import { changeOptions, type QueueStore } from "./store.ts";

/** Handlers for administering a queue. */
export function queueControlOperations(register: Register, store: QueueStore): void {
  register(readSettings, async ({ queue }, { signal }) => {
    const settings = await store.backend.settings(queue, { signal });
    return { queue, ...store.confirmed(), ...settingsOutput(settings) };
  });
  register(changeSettings, async ({ queue, request_id, ...changes }, context) => {
    const settings = await store.backend.configure(queue, settingsOf(changes), changeOptions(request_id, context));
    return { queue, ...store.confirmed(), ...settingsOutput(settings) };
  });
  register(purgeQueue, async ({ queue, part, request_id }, context) => {
    const purged = await store.backend.purge(queue, part, changeOptions(request_id, context));
    return { status: "purged" as const, queue, ...store.confirmed(), purged };
  });
  register(redriveQueue, async ({ queue, max, request_id }, context) => {
    const redriven = await store.backend.redrive(queue, max, changeOptions(request_id, context));
    return { status: "redriven" as const, queue, ...store.confirmed(), redriven };
  });
  register(pauseQueue, async ({ queue, request_id }, context) => {
    await store.backend.pause(queue, true, changeOptions(request_id, context));
    return { status: "paused" as const, queue, ...store.confirmed() };
  });
  register(resumeQueue, async ({ queue, request_id }, context) => {
    await store.backend.pause(queue, false, changeOptions(request_id, context));
    return { status: "resumed" as const, queue, ...store.confirmed() };
  });
}

/** Drops omitted settings, because an undefined value would overwrite the current one. */
function settingsOf(input: Omit<OperationInput<typeof changeSettings>, "queue">): Partial<QueueSettings> {
  const changes: { [Name in keyof QueueSettings]: QueueSettings[Name] | undefined } = {
    visibilityMs: input.visibility,
    maxDeliveries: input.max_deliveries,
    backoffMs: input.backoff,
    maxBackoffMs: input.max_backoff,
    dedupeWindowMs: input.dedupe_window,
    maxInFlight: input.max_in_flight,
    rateLimit: input.rate_limit,
    rateIntervalMs: input.rate_interval,
    expiresMs: input.expires,
  };
  return Object.fromEntries(Object.entries(changes).filter(([, value]) => value !== undefined));
}

function settingsOutput(settings: QueueSettings) {
  return {
    visibility_ms: settings.visibilityMs,
    max_deliveries: settings.maxDeliveries,
    backoff_ms: settings.backoffMs,
    max_backoff_ms: settings.maxBackoffMs,
    dedupe_window_ms: settings.dedupeWindowMs,
    max_in_flight: settings.maxInFlight,
    rate_limit: settings.rateLimit,
    rate_interval_ms: settings.rateIntervalMs,
    expires_ms: settings.expiresMs,
  };
}
