import { ApiError } from "../../../../../api/errors.ts";
import type { JsonBytes } from "../../../../../api/json-text.ts";
import { subscribe } from "../../../../../api/queues/messages.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { Subscribed, SubscribeRequest } from "../backend.ts";
import { endsDeliveries } from "../../../../../core/queue/subscribe.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { abandon, deliveryOutput } from "./messages.ts";
import type { QueueStore } from "./store.ts";

/** The handler for workers (rule U4). */
export function subscribeOperation(register: Register, store: QueueStore): void {
  register(subscribe, async (input, { signal, onWaiting, overload }) => {
    const { queue, subscription, epoch, credit: max, visibility: visibilityMs, ack_tokens: acks = [], held } = input;
    const { worker, with_failures: withFailures } = input;
    const { backend } = store;
    // Without `onWaiting`, the client learns that its acks succeeded only from the reply, so do not delay the reply by
    // waiting for messages.
    const waitMs = acks.length > 0 && onWaiting === undefined ? 0 : input.wait;
    const report = worker && { name: worker.name, capacity: worker.capacity, isStopping: worker.stopping };
    const request: SubscribeRequest = { subscription, epoch, max, waitMs, visibilityMs, acks, held, report };
    let subscribed: Subscribed<JsonBytes>;
    try {
      if (overload !== undefined) throw new ApiError("limit", overload);
      subscribed = await backend.subscribe(queue, request, { signal, onWaiting });
    } catch (error) {
      if (!lacksCapacity(error) || !endsDeliveries(request)) throw error;
      // Retry without asking for messages. A request that only acks or resumes may use reserved capacity (rule R9).
      subscribed = await backend.subscribe(queue, { ...request, max: 0, waitMs: 0 });
    }
    const { ends, deliveries } = subscribed;
    if (signal?.aborted === true) return abandon(backend, deliveries);
    const { node, durability } = store.confirmed();
    const results = ends.map((end) => (end === "done" || end === "dead" ? ("acknowledged" as const) : end));
    const messages = deliveries.map((delivery) => deliveryOutput(delivery, withFailures));
    return { queue, node, durability, results, messages };
  });
}

/**
 * Whether the request was refused for load or disk space. Both refusals are definite, so its acks have not been
 * applied.
 */
function lacksCapacity(error: unknown): boolean {
  if (!(error instanceof QueueError || error instanceof ApiError)) return false;
  return error.code === "limit" || error.code === "disk_full";
}
