import {
  changeSettings,
  deleteQueue,
  pauseQueue,
  purgeQueue,
  readSettings,
  resumeQueue,
} from "../../../api/queues/control.ts";
import type { Register } from "../../dispatch/handler.ts";
import { recordsFor } from "../capabilities.ts";
import { sourcesOf } from "../move-back.ts";
import { sqsFields } from "./sqs-fields.ts";
import { changeOptions, type QueueStore } from "./store.ts";
import { settingFields, settingsOf } from "../../../api/queues/declared.ts";

/** Handlers for administering a queue. */
export function queueControlOperations(register: Register, store: QueueStore): void {
  register(readSettings, async ({ queue, include }, context) => {
    const { backend } = store;
    const { records } = backend.capabilities;
    const { signal, requester } = context;
    const [settings, statistics] = await Promise.all([
      backend.settings(queue, { signal }),
      records && backend.statistics(queue, { signal }),
    ]);
    const sqs = statistics && sqsFields(statistics, context);
    const reply = { queue, ...store.confirmed(), ...settingFields(settings), ...sqs };
    if (records === undefined || sqs === undefined || include === undefined) return reply;
    const sources = await sourcesOf(records, queue);
    return { ...reply, source_queues: sources.filter((name) => requester?.rights?.allows("queues", name) !== false) };
  });
  register(changeSettings, async ({ queue, request_id, ...changes }, context) => {
    const settings = await store.backend.configure(queue, settingsOf(changes), changeOptions(request_id, context));
    return { queue, ...store.confirmed(), ...settingFields(settings) };
  });
  register(purgeQueue, async ({ queue, part, request_id }, context) => {
    const purged = await store.backend.purge(queue, part, changeOptions(request_id, context));
    return { status: "purged" as const, queue, ...store.confirmed(), purged };
  });
  register(deleteQueue, async ({ queue, request_id }, context) => {
    const purged = await recordsFor(store.backend, deleteQueue.name).delete(queue, changeOptions(request_id, context));
    return { status: "deleted" as const, queue, ...store.confirmed(), purged };
  });
  register(pauseQueue, async ({ queue, request_id }, context) => {
    await store.backend.pause(queue, true, changeOptions(request_id, context));
    return { status: "paused" as const, queue, ...store.confirmed() };
  });
  register(resumeQueue, async ({ queue, request_id }, context) => {
    await store.backend.pause(queue, false, changeOptions(request_id, context));
    return { status: "resumed" as const, queue, ...store.confirmed() };
  });
}
