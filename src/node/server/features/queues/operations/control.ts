import {
  changeDefaults,
  changeSettings,
  deleteQueue,
  pauseQueue,
  purgeQueue,
  readDefaults,
  readSettings,
  resumeQueue,
} from "../../../../../api/queues/control.ts";
import type { OperationOutput } from "../../../../../api/operation.ts";
import { NO_BOUNDS } from "../../../../../core/queue/bounds.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import { recordsFor } from "../capabilities.ts";
import { sourcesOf } from "../move-back.ts";
import { sqsFields } from "./sqs-fields.ts";
import { changeOptions, type QueueStore } from "./store.ts";
import { settingFields, settingsOf } from "../../../../../api/queues/declared.ts";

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
    const sqs = statistics && sqsFields(statistics);
    const reply = { queue, ...store.confirmed(), ...settingFields(settings), ...sqs };
    if (records === undefined || sqs === undefined || include === undefined) return reply;
    const sources = await sourcesOf(records, queue);
    return { ...reply, source_queues: sources.filter((name) => requester?.rights?.allows("queues", name) !== false) };
  });
  register(changeSettings, async ({ queue, request_id, ...changes }, context) => {
    const settings = await store.backend.configure(queue, settingsOf(changes), changeOptions(request_id, context));
    return { queue, ...store.confirmed(), ...settingFields(settings) };
  });
  register(readDefaults, () => defaultsOutput(store));
  register(changeDefaults, async (changes, { sender }) => {
    await store.backend.setDefaultBounds(settingsOf(changes), { sender });
    // The change has been made, so a definite error would be wrong (rule Q2).
    return defaultsOutput(store).catch(() => Promise.reject(new QueueError("outcome_unknown")));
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

async function defaultsOutput(store: QueueStore): Promise<OperationOutput<typeof readDefaults>> {
  const [{ maxMessages, maxBytes } = NO_BOUNDS, ...others] = await store.backend.defaultBounds();
  const isPartial = others.some((other) => other.maxMessages !== maxMessages || other.maxBytes !== maxBytes);
  return {
    node: store.confirmed().node,
    max_messages: maxMessages,
    max_bytes: maxBytes,
    ...(isPartial && { partial: true }),
  };
}
