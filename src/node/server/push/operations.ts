import { ApiError } from "../../../api/errors.ts";
import * as api from "../../../api/queues/push.ts";
import { setPush, stopPush } from "../../../core/queue/push.ts";
import type { Register } from "../dispatch/handler.ts";
import { commandsFor } from "../queues/capabilities.ts";
import { changeOptions, type QueueStore } from "../queues/operations/store.ts";
import type { Endpoints } from "./endpoints.ts";
import { shownUrl } from "./request.ts";

export function pushOperations(register: Register, store: QueueStore, endpoints: Pick<Endpoints, "refusalOf">): void {
  register(api.setPush, async ({ queue, request_id, ...input }, context) => {
    const {
      url,
      secret,
      previous_secret: previousSecret,
      headers = [],
      concurrency,
      request_timeout: timeoutMs,
    } = input;
    const commands = commandsFor(store.backend, api.setPush.name);
    const message = await endpoints.refusalOf(new URL(url));
    if (message !== undefined) throw new ApiError("push_not_allowed", { message });
    const target = { url, secret, previousSecret, headers, concurrency, timeoutMs };
    const fields = { queue, wallMs: Math.floor(store.wallMs()), target };
    const { count } = await commands.execute(setPush, fields, changeOptions(request_id, context));
    const status = count === 0 ? ("unchanged" as const) : ("changed" as const);
    return { status, queue, ...store.confirmed(), target: shownUrl(url), concurrency, timeout_ms: timeoutMs };
  });

  register(api.readPush, async ({ queue }) => {
    const { found } = await commandsFor(store.backend, api.readPush.name).query({ type: "push", queue }, "push");
    if (found === undefined) return { queue, ...store.confirmed(), push: null };
    const { url, concurrency, timeoutMs, health, inFlight } = found;
    const { state, sinceMs, failure } = health;
    const push = {
      target: shownUrl(url),
      concurrency,
      timeout_ms: timeoutMs,
      state,
      since_ms: sinceMs,
      in_flight: inFlight,
      last_failure: failure === undefined ? null : { at_ms: failure.atMs, reason: failure.reason },
    };
    return { queue, ...store.confirmed(), push };
  });

  register(api.stopPush, async ({ queue, request_id }, context) => {
    const commands = commandsFor(store.backend, api.stopPush.name);
    const { count } = await commands.execute(stopPush, { queue }, changeOptions(request_id, context));
    return { status: count === 0 ? ("absent" as const) : ("stopped" as const), queue, ...store.confirmed() };
  });
}
