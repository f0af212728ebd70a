import { ApiError } from "../../../../api/errors.ts";
import * as api from "../../../../api/queues/push.ts";
import type { FoundPush } from "../../../../core/queue/answers.ts";
import { setPush, setPushWithFreeMisses, stopPush } from "../../../../core/queue/push.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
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
      free_misses: freeMisses,
    } = input;
    const commands = commandsFor(store.backend, api.setPush.name);
    const message = await endpoints.refusalOf(new URL(url));
    if (message !== undefined) throw new ApiError("push_not_allowed", { message });
    const target = { url, secret, previousSecret, headers, concurrency, timeoutMs };
    const fields = { queue, wallMs: Math.floor(store.wallMs()), target };
    const options = changeOptions(request_id, context);
    const { count } = await (freeMisses === undefined
      ? commands.execute(setPush, fields, options)
      : commands.execute(setPushWithFreeMisses, { ...fields, freeMisses }, options));
    const status = count === 0 ? ("unchanged" as const) : ("changed" as const);
    return { status, queue, ...store.confirmed(), ...shownPush({ url, concurrency, timeoutMs, freeMisses }) };
  });

  register(api.readPush, async ({ queue }) => {
    const { found } = await commandsFor(store.backend, api.readPush.name).query({ type: "push", queue }, "push");
    if (found === undefined) return { queue, ...store.confirmed(), push: null };
    const { health, inFlight } = found;
    const { state, sinceMs, failure } = health;
    const push = {
      ...shownPush(found),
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

interface ShownPush {
  readonly target: string;
  readonly concurrency: number;
  readonly timeout_ms: number;
  readonly free_misses?: number;
}

function shownPush({ url, concurrency, timeoutMs, freeMisses }: Omit<FoundPush, "health" | "inFlight">): ShownPush {
  const shown = { target: shownUrl(url), concurrency, timeout_ms: timeoutMs };
  return freeMisses === undefined ? shown : { ...shown, free_misses: freeMisses };
}
