import type { QueueBackend } from "../../../../src/node/server/features/queues/backend.ts";
import type { Delivery, Receipt } from "../../../../src/core/queue/types.ts";
import { QueueError } from "../../../../src/node/server/plumbing/shards/errors.ts";
import { concurrency } from "../topics/concurrency.ts";
import { deadLetters, failures } from "../topics/failures.ts";
import { order } from "../topics/order.ts";
import { receipts } from "../topics/receipts.ts";
import { receiving } from "../topics/receiving.ts";
import { reasons } from "../topics/single-messages.ts";
import { resumes, subscribes, waitingAcks } from "../topics/subscriptions.ts";
import { goingAway, waiting } from "../topics/waiting.ts";
import { suspects, workers } from "../topics/workers.ts";
import type { BrokenBackend } from "./broken-backend.ts";

/** Treats every receipt as that of the message's latest attempt. */
function ignoresAttempts(right: QueueBackend): Partial<QueueBackend> {
  const newest = new Map<string, Receipt>();
  const key = ({ shard, message }: Receipt) => `${shard}-${message}`;
  return {
    receive: async (queue, request, options) => {
      const deliveries = await right.receive(queue, request, options);
      for (const { receipt } of deliveries) newest.set(key(receipt), receipt);
      return deliveries;
    },
    settle: (queue, given, settlement, options) =>
      right.settle(
        queue,
        given.map((receipt) => newest.get(key(receipt)) ?? receipt),
        settlement,
        options,
      ),
  };
}

/** Occasionally repeats a delivery to the next consumer. */
function doubles(right: QueueBackend): Partial<QueueBackend> {
  let deliveries = 0;
  let double: Delivery | undefined;
  return {
    receive: async (queue, request, options) => {
      const taken = await right.receive(queue, request, options);
      const again = double?.receipt.queue === queue && taken.length < request.max ? [double] : [];
      deliveries += taken.length;
      double = deliveries % 10 === 0 ? taken[0] : undefined;
      return [...taken, ...again];
    },
  };
}

/** Reports an abort to the caller but leaves the request waiting. */
function ignoresAborts(right: QueueBackend): Partial<QueueBackend> {
  return {
    receive: (queue, request, { signal } = {}) => {
      const { promise, resolve, reject } = Promise.withResolvers<readonly Delivery[]>();
      const leave = () => reject(new QueueError("aborted"));
      if (signal?.aborted === true) leave();
      signal?.addEventListener("abort", leave);
      right.receive(queue, request).then(resolve, reject);
      return promise;
    },
  };
}

export const brokenDelivering: readonly BrokenBackend[] = [
  {
    name: "ignores the acks of a subscribe",
    caughtBy: [subscribes, waitingAcks],
    changes: (right) => ({
      subscribe: (queue, request, options) => right.subscribe(queue, { ...request, acks: [] }, options),
    }),
  },
  {
    name: "returns the deliveries that a resume lists",
    caughtBy: [resumes],
    changes: (right) => ({
      subscribe: (queue, request, options) => right.subscribe(queue, { ...request, held: request.held && [] }, options),
    }),
  },
  {
    name: "delivers out of order",
    caughtBy: [order],
    changes: (right) => ({
      receive: async (queue, request, options) => (await right.receive(queue, request, options)).toReversed(),
    }),
  },
  {
    name: "redelivers before the visibility timeout",
    caughtBy: [receiving, receipts, concurrency],
    changes: (right) => ({
      receive: async (queue, request, options) => {
        const deliveries = await right.receive(queue, { ...request, visibilityMs: 1 }, options);
        return deliveries.map((delivery) => ({ ...delivery, visibilityMs: request.visibilityMs ?? 30_000 }));
      },
    }),
  },
  { name: "occasionally delivers a message to two consumers", caughtBy: [concurrency], changes: doubles },
  {
    name: "looks for messages only when a wait ends",
    caughtBy: [waiting],
    changes: (right) => ({
      receive: async (queue, request, options) => {
        if (request.waitMs > 0) {
          const { promise, resolve } = Promise.withResolvers<void>();
          const timer = setTimeout(resolve, request.waitMs);
          // Wait on another queue, so that the statistics can still report a receiver.
          const decoy = right.receive(`${queue} decoy`, request, options);
          await Promise.race([promise, decoy.catch(() => {})]);
          clearTimeout(timer);
        }
        return right.receive(queue, { ...request, waitMs: 0 }, options);
      },
      statistics: async (queue, options) => {
        const { receivers } = await right.statistics(`${queue} decoy`, options);
        return { ...(await right.statistics(queue, options)), receivers };
      },
    }),
  },
  {
    name: "delivers to an aborted receive",
    caughtBy: [waiting, goingAway],
    changes: ignoresAborts,
  },
  { name: "accepts an ack of any attempt", caughtBy: [receipts], changes: ignoresAttempts },
  {
    name: "settles receipts of other queues",
    caughtBy: [receipts],
    changes: (right) => ({
      settle: (queue, given, settlement, options) => right.settle(given[0]?.queue ?? queue, given, settlement, options),
    }),
  },
  {
    name: "confirms an extension without applying it",
    caughtBy: [receipts],
    changes: (right) => ({
      settle: async (queue, given, settlement, options) =>
        settlement.type === "extend" ? given.map(() => "done") : right.settle(queue, given, settlement, options),
    }),
  },
  {
    name: "counts a returned delivery as a failure",
    caughtBy: [receiving],
    changes: (right) => ({
      giveBack: async (given) => {
        for (const receipt of given) await right.settle(receipt.queue, [receipt], { type: "nack", delayMs: 0 });
        return [];
      },
    }),
  },
  {
    name: "ignores the reports of workers",
    caughtBy: [suspects, workers],
    changes: (right) => ({
      subscribe: (queue, request, options) => right.subscribe(queue, { ...request, report: undefined }, options),
    }),
  },
  {
    name: "uses a constant backoff",
    caughtBy: [failures],
    changes: (right) => ({
      settle: async (queue, given, settlement, options) => {
        const { backoffMs } = await right.settings(queue);
        const changed =
          settlement.type === "nack" ? { ...settlement, delayMs: settlement.delayMs ?? backoffMs } : settlement;
        return right.settle(queue, given, changed, options);
      },
    }),
  },
  {
    name: "forgets why a delivery failed",
    caughtBy: [reasons],
    changes: (right) => ({
      settle: (queue, given, settlement, options) =>
        right.settle(
          queue,
          given,
          settlement.type === "nack" ? { ...settlement, reason: undefined } : settlement,
          options,
        ),
    }),
  },
  {
    name: "drops messages instead of dead-lettering them",
    caughtBy: [failures, deadLetters],
    changes: (right) => ({
      settle: async (queue, given, settlement, options) => {
        const ends = await right.settle(queue, given, settlement, options);
        if (ends.includes("dead")) await right.purge(queue, "dead");
        return ends;
      },
    }),
  },
];
