import {
  changeSettings,
  deleteQueue,
  pauseQueue,
  purgeQueue,
  readSettings,
  redriveQueue,
  resumeQueue,
} from "../../../api/queues/control.ts";
import type { Register } from "../../dispatch/handler.ts";
import { recordsFor } from "../capabilities.ts";
import { changeOptions, type QueueStore } from "./store.ts";
import { settingFields, settingsOf } from "../../../api/queues/declared.ts";

/** Handlers for administering a queue. */
export function queueControlOperations(register: Register, store: QueueStore): void {
  register(readSettings, async ({ queue }, { signal }) => {
    const settings = await store.backend.settings(queue, { signal });
    return { queue, ...store.confirmed(), ...settingFields(settings) };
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
  register(redriveQueue, async ({ queue, max, request_id }, context) => {
    const redriven = await store.backend.redrive(queue, max, changeOptions(request_id, context));
    return { status: "redriven" as const, queue, ...store.confirmed(), redriven };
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
