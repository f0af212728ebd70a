import { ApiError } from "../../../../../api/errors.ts";
import { shownName } from "../../../../../api/names.ts";
import { dropMessage, redriveMessage, showMessage } from "../../../../../api/queues/single-messages.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { changeOptions, type QueueStore } from "./store.ts";
import { messageOutput } from "./views.ts";

const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** Handlers that address one message by id. */
export function singleMessageOperations(register: Register, store: QueueStore): void {
  register(showMessage, async ({ queue, id }, { signal }) => {
    const view = await store.backend.message(queue, id, { signal });
    if (view === undefined) throw notFound(queue, id);
    return { queue, ...store.confirmed(), state: view.state, ...messageOutput(view) };
  });

  register(dropMessage, async ({ queue, id, state, request_id }, context) => {
    const result = await store.backend.dropMessage(queue, id, changeOptions(request_id, context), state);
    if (result === "not_found" && state !== undefined) {
      throw new ApiError("not_found", { message: `The message ${shownName(id)} is no longer ${state}, or is gone.` });
    }
    if (result === "not_found") throw notFound(queue, id);
    if (result === "in_flight") throw new ApiError("message_in_flight");
    return { status: "dropped" as const, queue, ...store.confirmed(), id };
  });

  register(redriveMessage, async ({ queue, id, request_id }, context) => {
    const result = await store.backend.redriveMessage(queue, id, changeOptions(request_id, context));
    if (result === "not_found") throw notFound(queue, id);
    if (result === "not_dead") throw new ApiError("not_dead_letter");
    return { status: "redriven" as const, queue, ...store.confirmed(), id };
  });
}

function notFound(queue: string, id: string): ApiError {
  // An SQS MessageId is a hash of the native id, so the message cannot be looked up by it.
  if (UUID.test(id)) {
    return new ApiError("not_found", {
      message: `${shownName(id)} is a MessageId of SQS: give the message's native id instead, which \`mufakat queue peek\` lists.`,
    });
  }
  return new ApiError("not_found", {
    message: `The queue ${shownName(queue)} holds no message ${shownName(id)}: it was acked or dropped, or never existed.`,
  });
}
