import { concurrency } from "../topics/concurrency.ts";
import { dedupeIds, idempotencyKeys, purgedIds } from "../topics/dedupe.ts";
import { delays, expiry, livesOfQueues } from "../topics/delays.ts";
import { groups } from "../topics/groups.ts";
import { order } from "../topics/order.ts";
import { anyBytes, publishing } from "../topics/publishing.ts";
import { overlaps, repeatedSchedules, schedules } from "../topics/schedules.ts";
import type { NewMessage, Published } from "../../../../src/core/queue/types.ts";
import type { QueueBackend } from "../../../../src/node/server/features/queues/backend.ts";
import { requestIds } from "../topics/request-ids.ts";
import type { BrokenBackend } from "./broken-backend.ts";

/** Alters each message before publishing it. */
function publishes(change: (message: NewMessage) => Partial<NewMessage>): BrokenBackend["changes"] {
  return (right) => ({
    publish: (queue, messages, options) =>
      right.publish(
        queue,
        messages.map((message) => ({ ...message, ...change(message) })),
        options,
      ),
  });
}

function normalized({ body }: NewMessage): Partial<NewMessage> {
  const text = new TextDecoder().decode(body);
  try {
    return { body: new TextEncoder().encode(JSON.stringify(JSON.parse(text))) };
  } catch {
    return { body: new TextEncoder().encode(text) };
  }
}

/** Checks and records dedupe ids non-atomically. */
function dedupesInTwoSteps(right: QueueBackend): Partial<QueueBackend> {
  const known = new Map<string, string>();
  const publishOne = async (queue: string, message: NewMessage): Promise<Published> => {
    const key = `${queue} ${message.dedupeId}`;
    const id = known.get(key);
    if (message.dedupeId !== undefined && id !== undefined) return { id, duplicate: true };
    const [published] = await right.publish(queue, [{ ...message, dedupeId: undefined }]);
    known.set(key, published!.id);
    return published!;
  };
  return { publish: (queue, messages) => Promise.all(messages.map((message) => publishOne(queue, message))) };
}

export const brokenPublishing: readonly BrokenBackend[] = [
  {
    name: "ignores request ids",
    caughtBy: [requestIds],
    changes: (right) => ({ publish: (queue, messages) => right.publish(queue, messages) }),
  },
  {
    name: "confirms a batch and loses its last message",
    caughtBy: [publishing, order],
    changes: (right) => ({
      publish: async (queue, messages, options) => {
        const kept = messages.length > 1 ? messages.slice(0, -1) : messages;
        const published = await right.publish(queue, kept, options);
        return messages.map((_, i) => published[i] ?? { id: "1-999999", duplicate: false });
      },
    }),
  },
  {
    name: "publishes a batch one by one",
    caughtBy: [concurrency],
    changes: (right) => ({
      publish: async (queue, messages, options) => {
        const published: Published[] = [];
        for (const message of messages) published.push(...(await right.publish(queue, [message], options)));
        return published;
      },
    }),
  },
  { name: "re-serializes bodies", caughtBy: [publishing, anyBytes], changes: publishes(normalized) },
  { name: "ignores delays", caughtBy: [delays], changes: publishes(() => ({ delayMs: 0 })) },
  { name: "ignores expiry", caughtBy: [expiry], changes: publishes(() => ({ expiresMs: 0 })) },
  {
    name: "starts the default TTL at publish time",
    caughtBy: [livesOfQueues],
    changes: (right) => ({
      publish: async (queue, messages, options) => {
        const { expiresMs } = await right.settings(queue);
        const alive = messages.map((message) => ({ ...message, expiresMs: message.expiresMs || expiresMs }));
        return right.publish(queue, alive, options);
      },
    }),
  },
  {
    name: "remembers the dedupe ids of purged messages",
    caughtBy: [purgedIds],
    changes: dedupesInTwoSteps,
  },
  { name: "ignores priorities", caughtBy: [order], changes: publishes(() => ({ priority: 0 })) },
  { name: "ignores groups", caughtBy: [groups, concurrency], changes: publishes(() => ({ groupKey: undefined })) },
  { name: "forgets dedupe ids", caughtBy: [dedupeIds], changes: publishes(() => ({ dedupeId: undefined })) },
  {
    name: "checks and records dedupe ids non-atomically",
    caughtBy: [dedupeIds],
    changes: dedupesInTwoSteps,
  },
  {
    name: "has one set of dedupe ids for all queues",
    caughtBy: [dedupeIds],
    changes: (right) => {
      const known = new Map<string, Published>();
      return {
        publish: async (queue, messages) => {
          const first = messages[0]?.dedupeId;
          const before = first === undefined ? undefined : known.get(first);
          if (before !== undefined) return messages.map(() => ({ ...before, duplicate: true }));
          const published = await right.publish(queue, messages);
          if (first !== undefined) known.set(first, published[0]!);
          return published;
        },
      };
    },
  },
  {
    name: "ignores idempotency keys",
    caughtBy: [idempotencyKeys],
    changes: (right) => ({ publish: (queue, messages) => right.publish(queue, messages) }),
  },
  {
    name: "resets a schedule that is set again unchanged",
    caughtBy: [repeatedSchedules],
    changes: (right) => {
      const known = new Set<string>();
      return {
        setSchedule: async (queue, schedule, options) => {
          const name = `${queue}\n${schedule.id}`;
          if (known.has(name)) await right.removeSchedule(queue, schedule.id);
          else await right.setSchedule(queue, schedule, options);
          known.add(name);
        },
      };
    },
  },
  {
    name: "lets the messages of every schedule overlap",
    caughtBy: [overlaps],
    changes: (right) => ({
      setSchedule: (queue, { overlap: _, ...schedule }, options) => right.setSchedule(queue, schedule, options),
    }),
  },
  {
    name: "fires an instant of a schedule twice",
    caughtBy: [schedules],
    changes: (right) => ({
      setSchedule: async (queue, schedule, options) => {
        await right.setSchedule(queue, schedule, options);
        await right.setSchedule(queue, { ...schedule, id: `${schedule.id} again` }, options);
      },
      schedules: async (queue) => (await right.schedules(queue)).filter(({ id }) => !id.endsWith(" again")),
      removeSchedule: async (queue, id, options) => {
        await right.removeSchedule(queue, `${id} again`, options);
        return right.removeSchedule(queue, id, options);
      },
    }),
  },
];
