import { newBody } from "../../bodies.ts";
import type { SendOptions, TortureClient } from "../../client.ts";
import type { Fields, NativeOperationName } from "../../history.ts";
import type { WorkloadKind } from "../kind.ts";
import { groupedQueues, groups, messageQueues } from "../names.ts";

const MOST_IN_BATCH = 10;

/** Publishes a message or a batch, and retries if a dedupe id or idempotency key makes that safe. */
export const publishers: WorkloadKind = {
  name: "publishers",
  weight: 10,
  async round(client) {
    const { prng } = client;
    const queue = prng.pick(messageQueues);
    const count = prng.chance(0.5) ? 1 : 1 + prng.int(MOST_IN_BATCH);
    const first = prng.chance(0.15) ? { abortAfterMs: 1 + prng.next() * 30 } : {};
    const retry = prng.next();
    if (retry < 0.55) return publishNamed(client, queue, count, first);
    const [operation, input] = publish(client, queue, count, false);
    // No retry here, since it could create a duplicate.
    if (retry < 0.7) return void (await client.send(operation, input, first));
    // Each new request gets new messages, so that delivering a refused one is detectable.
    const next = () => publish(client, queue, count, false)[1];
    await client.settle(operation, (n) => (n === 0 ? input : next()), { keyed: true, first });
  },
};

/** Publishes with dedupe ids, sometimes twice: concurrently or later. */
async function publishNamed(client: TortureClient, queue: string, count: number, first: SendOptions): Promise<void> {
  const { prng } = client;
  const [operation, input] = publish(client, queue, count, true);
  const twins = prng.chance(0.15) ? [client.another(1).settle(operation, input)] : [];
  await Promise.all([client.settle(operation, input, { first }), ...twins]);
  if (prng.chance(0.15)) await client.send(operation, input);
}

function publish(client: TortureClient, queue: string, count: number, named: boolean): [NativeOperationName, Fields] {
  const messages = Array.from({ length: count }, () => newMessage(client, queue, named));
  const [only] = messages;
  if (count === 1) return ["queues.publish", { queue, ...only, echo: 0 }];
  return ["queues.publishBatch", { queue, messages }];
}

export function newMessage(client: TortureClient, queue: string, named: boolean): Fields {
  const { prng } = client;
  const name = client.fresh();
  const isGrouped = groupedQueues.some((grouped) => grouped === queue) && prng.chance(0.7);
  return {
    data: newBody(queue, name, prng),
    ...(named && { dedupe_id: name }),
    ...(isGrouped && { group: prng.pick(groups) }),
    ...options(client),
  };
}

function options({ prng }: TortureClient): Fields {
  const dice = prng.next();
  if (dice < 0.12) return { delay: prng.pick([0.1, 0.5, 1.5]) };
  if (dice < 0.25) return { priority: 1 + prng.int(3) };
  return dice < 0.3 ? { expires: prng.pick([0.2, 1, 3]) } : {};
}
