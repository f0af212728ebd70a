import type { DropResult, MessageState } from "../../../../../core/queue/types.ts";
import type { ChangeOptions } from "../backend.ts";
import type { QueueCalls } from "./queue-calls.ts";

const MAX_TRIES = 3;

/** @param state if given, a message in any other state is treated as not found */
export async function dropOne(
  calls: QueueCalls,
  queue: string,
  message: number,
  options: ChangeOptions,
  state?: MessageState,
): Promise<DropResult> {
  const command = { type: "dropMessage", queue, message } as const;
  for (let tries = 1; ; tries++) {
    try {
      const end = Number(
        await calls.call("drop", queue, [message, state ?? ""], { idempotency: { options, command } }),
      );
      return end === 1 ? "done" : end === 0 ? "in_flight" : "not_found";
    } catch (error) {
      // `GAP` means that the message was stored before the `places` index existed. Rebuild the index and retry.
      if (tries === MAX_TRIES || !(error instanceof Error) || !error.message.startsWith("GAP")) throw error;
      await calls.arrange(queue);
    }
  }
}
