import { ApiError } from "../../../../../api/errors.ts";
import { shownName } from "../../../../../api/names.ts";
import {
  deadLetterMessage,
  dropMessage,
  promoteMessage,
  redriveMessage,
  showMessage,
} from "../../../../../api/queues/single-messages.ts";
import type { OperationInput } from "../../../../../api/operation.ts";
import * as entries from "../../../../../core/queue/single.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import { commandsFor } from "../capabilities.ts";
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

  const repair = async (
    type: "promoteMessage" | "deadLetterMessage",
    { queue, id, request_id }: OperationInput<typeof promoteMessage>,
    context: RunContext,
  ): Promise<{ queue: string; id: string } & ReturnType<QueueStore["confirmed"]>> => {
    const commands = commandsFor(store.backend, `queues.${type}`);
    const message = commands.messageNumber(queue, id);
    if (message === undefined) throw notFound(queue, id);
    const options = changeOptions(request_id, context);
    const { end } = await (type === "promoteMessage"
      ? commands.execute(entries.promoteMessage, { queue, message }, options)
      : commands.execute(entries.deadLetterMessage, { queue, message }, options));
    if (end === "in_flight") throw new ApiError("message_in_flight");
    if (end === "done") return { queue, ...store.confirmed(), id };
    throw new ApiError("not_found", { message: `The message ${shownName(id)} is a dead letter, or is gone.` });
  };

  register(promoteMessage, async (input, context) => ({
    status: "ready" as const,
    ...(await repair("promoteMessage", input, context)),
  }));

  register(deadLetterMessage, async (input, context) => ({
    status: "dead" as const,
    ...(await repair("deadLetterMessage", input, context)),
  }));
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
