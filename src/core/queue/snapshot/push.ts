import { demand } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { list, optional, positive, storedForm, struct } from "../../machine/fields.ts";
import { storedPush } from "../push-fields.ts";
import type { Queue } from "../queue.ts";
import type { QueueState } from "../state.ts";

/** The snapshot section for a queue's push and its messages in flight. */
const section = storedForm(
  struct({ push: optional(storedPush), pushed: list(positive, 0, limits.maxPushConcurrency) }),
);

export function* writePush(out: BlockWriter, { push, pushed }: Queue): Pieces {
  if (out.isFull) yield out.take();
  yield* section.write(out, { push, pushed: [...(pushed ?? [])].sort((a, b) => a - b) });
}

/** Call after the queue's messages are read. */
export function* readPush(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const { push, pushed } = yield* section.read(input);
  demand((push?.version ?? 0) <= state.serialCounter, "a serial is out of range");
  for (const number of pushed) demand(state.inFlight.get(number)?.queue === queue, "a pushed message is not in flight");
  queue.push = push;
  if (push !== undefined) state.pushing.add(queue);
  if (pushed.length > 0) queue.pushed = new Set(pushed);
}
