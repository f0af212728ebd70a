import { demand } from "../../kernel/bytes.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { list, optional, storedForm, struct, varint } from "../../machine/fields.ts";
import { storedRecord } from "../fields.ts";
import type { Queue } from "../queue.ts";
import { Retention } from "../retention.ts";
import type { QueueState } from "../state.ts";

/** What a queue has from `SQS_LEVEL` on. */
const section = storedForm(
  struct({
    deletedAt: varint,
    record: optional(storedRecord),
    retention: optional(struct({ overdue: varint, marks: list(struct({ atMs: varint, number: varint })) })),
  }),
);

export function* writeRecord(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  yield* section.write(out, queue);
}

export function* readRecord(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const { deletedAt, record, retention } = yield* section.read(input);
  demand(Math.max(deletedAt, record?.version ?? 0) <= state.serialCounter, "a serial is out of range");
  demand((record?.retentionMs ?? 0) > 0 === (retention !== undefined), "a retention does not match its record");
  queue.deletedAt = deletedAt;
  queue.record = record;
  queue.retention = retention && new Retention([...retention.marks], retention.overdue);
  state.moves.track(queue);
}
