import { hashText } from "../kernel/hash-table.ts";
import { name, varint } from "../machine/fields.ts";
import { changeQueue, command } from "./command.ts";
import { changeSettings } from "./configure.ts";
import { queueRecord } from "./fields.ts";
import { counted } from "../tenant/results.ts";
import { markPublished, Retention } from "./retention.ts";
import { levelOfChanges, someSettings } from "./settings.ts";
import { changes } from "../tenant/transitions.ts";
import { introduced } from "../migrate/introduced.ts";

/**
 * Sets a queue's SQS record and changes its settings, if the current record still has `version`. Version 0 means that
 * the queue must have no record.
 */
export const setRecord = command({
  type: "setRecord",
  code: 19,
  since: introduced.sqs,
  keyed: false,
  fields: { queue: name, version: varint, record: queueRecord, changes: someSettings },
  levelOf: (request) => levelOfChanges(request.changes),
  result: counted,
  execute(state, request) {
    if ((state.queues.find(request.queue)?.record?.version ?? 0) !== request.version) {
      return { type: "counted", count: 0 };
    }
    return changeQueue(state, request.queue, (queue) => {
      const { content, retentionMs, deadLetterQueue = "" } = request.record;
      if (deadLetterQueue !== "") queue.stranded = 0;
      else if (state.rules.movesMessages && queue.record?.deadLetterQueue !== undefined)
        queue.stranded = queue.dead.size;
      // Serials are never reused, so a version from before the queue was deleted cannot match a later record.
      queue.record = { ...request.record, version: state.shard.nextSerial() };
      state.transitions.note(changes.recorded, hashText(content), retentionMs, hashText(deadLetterQueue));
      if (retentionMs === 0) queue.retention = undefined;
      else if (queue.retention === undefined) {
        queue.retention = new Retention();
        markPublished(state, queue);
      }
      state.moves.track(queue);
      changeSettings(state, queue, request.changes);
      return { type: "counted", count: 1 };
    });
  },
});
