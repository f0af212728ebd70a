import { demand } from "../../kernel/bytes.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { list, optional, storedForm, string, struct, varint } from "../../machine/fields.ts";
import { isMoving } from "../messages.ts";
import { moveTasks, openMove, verdictFields } from "../move-fields.ts";
import type { Queue } from "../queue.ts";
import type { QueueState } from "../state.ts";

// The snapshot sections for moves between queues.

const ofShard = storedForm(
  struct({
    firstClusterId: optional(string),
    lastId: varint,
    verdicts: list(struct({ key: varint, ...verdictFields })),
  }),
);

/** The state of a queue's moves. It is written only for a queue with an SQS record. */
const ofQueue = storedForm(struct({ moved: varint, stranded: varint, move: optional(openMove), tasks: moveTasks }));

export function* writeShardMoves(out: BlockWriter, { firstClusterId, moves }: QueueState): Pieces {
  if (out.isFull) yield out.take();
  const verdicts = Array.from(moves.verdicts, ([key, verdict]) => ({ key, ...verdict }));
  yield* ofShard.write(out, { firstClusterId, lastId: moves.lastId, verdicts });
}

export function* readShardMoves(input: BlockReader, state: QueueState): Steps {
  if (input.isEmpty) yield;
  const { firstClusterId, lastId, verdicts } = yield* ofShard.read(input);
  state.firstClusterId = firstClusterId;
  state.moves.lastId = lastId;
  for (const { key, ...verdict } of verdicts) state.moves.verdicts.set(key, verdict);
}

export function* writeQueueMoves(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  yield* ofQueue.write(out, queue);
}

/** Call after the queue's messages are read. */
export function* readQueueMoves(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  Object.assign(queue, yield* ofQueue.read(input));
  const { messages = [], slot = -1 } = queue.move ?? {};
  demand(
    !state.moves.slots.has(slot) && new Set(messages).size === messages.length,
    "a move repeats a slot or message",
  );
  for (const number of messages) {
    const message = state.inFlight.get(number);
    demand(message?.queue === queue && isMoving(message), "a move names a message that it does not hold");
  }
  state.moves.track(queue);
}
