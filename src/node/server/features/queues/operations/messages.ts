import { encodeAckToken } from "../../../../../api/ack-token.ts";
import type { JsonBytes, JsonText } from "../../../../../api/json-text.ts";
import { publishBatch, publishMessage, receiveBatch, receiveMessage } from "../../../../../api/queues/messages.ts";
import type { ChangeOptions, ReceiveRequest } from "../backend.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import { nativeData } from "../traced-message.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import type { Delivery, NewMessage } from "../../../../../core/queue/types.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import { isEndedByStop } from "../../../plumbing/dispatch/waits.ts";
import { changeOptions, type JsonQueues, publishError, type QueueStore } from "./store.ts";
import { type AttributeFields, attributeFields, withAttributeFields } from "../../../../../api/queues/declared.ts";

interface MessageInput extends AttributeFields {
  readonly data: JsonText;
  readonly delay: number;
  readonly priority: number;
  readonly expires: number;
  readonly dedupe_id?: string | undefined;
}

/** Handlers for publishing and receiving. */
export function messageOperations(register: Register, store: QueueStore): void {
  register(publishMessage, async (input, context) => {
    const { queue } = input;
    const { backend } = store;
    const [published] = await publish(backend, queue, [newMessage(input)], changeOptions(input.request_id, context));
    assert(published !== undefined, "there is a result for each message");
    const { id, duplicate } = published;
    const { node, durability } = store.confirmed();
    const status = "produced" as const;
    // Do not echo a duplicate: the stored message may have a different body.
    const reply =
      !input.echo || duplicate
        ? { status, queue, node, durability, id, duplicate }
        : { status, queue, node, durability, message: input.data, id, duplicate };
    return withReplicas(reply, backend);
  });

  register(publishBatch, async ({ queue, messages, request_id }, context) => {
    const { backend } = store;
    const published = await publish(backend, queue, messages.map(newMessage), changeOptions(request_id, context));
    const reply = {
      status: "produced" as const,
      queue,
      ...store.confirmed(),
      ids: published.map(({ id }) => id),
      duplicates: published.flatMap(({ duplicate }, place) => (duplicate ? [place] : [])),
    };
    return withReplicas(reply, backend);
  });

  register(receiveMessage, async ({ queue, wait, visibility, with_failures }, context) => {
    const request = { max: 1, waitMs: wait, visibilityMs: visibility };
    const [delivery] = await receive(store.backend, queue, request, context);
    if (delivery === undefined) return { status: "empty" as const, queue, ...store.confirmed() };
    const shown = deliveryOutput(delivery, with_failures);
    return { status: "consumed" as const, queue, ...store.confirmed(), ...shown, message: shown.data };
  });

  register(receiveBatch, async ({ queue, max, wait, visibility, with_failures }, context) => {
    const request = { max, waitMs: wait, visibilityMs: visibility };
    const deliveries = await receive(store.backend, queue, request, context);
    const status = deliveries.length === 0 ? ("empty" as const) : ("consumed" as const);
    const messages = deliveries.map((delivery) => deliveryOutput(delivery, with_failures));
    return { status, queue, ...store.confirmed(), messages };
  });
}

/** Builds a message from the input of a publish or schedule. */
export function newMessage(input: MessageInput): NewMessage<JsonBytes> {
  const { data, delay, priority, expires, dedupe_id: dedupeId } = input;
  return withAttributeFields({ body: data.bytes, delayMs: delay, priority, dedupeId, expiresMs: expires }, input);
}

async function publish(
  backend: JsonQueues,
  queue: string,
  messages: readonly NewMessage<JsonBytes>[],
  options: ChangeOptions,
) {
  try {
    return await backend.publish(queue, messages, options);
  } catch (error) {
    throw publishError(error, messages, options, backend);
  }
}

function receive(
  backend: JsonQueues,
  queue: string,
  request: ReceiveRequest,
  { signal }: RunContext,
): Promise<readonly Delivery<JsonBytes>[]> {
  return delivered(backend, backend.receive(queue, request, { signal }), signal);
}

/** Awaits a receive that `signal` may cancel. If a stopping node has cancelled it, the result is empty. */
export async function delivered<Received extends Delivery>(
  backend: JsonQueues,
  receiving: Promise<readonly Received[]>,
  signal: RunContext["signal"],
): Promise<readonly Received[]> {
  try {
    const deliveries = await receiving;
    return signal?.aborted === true && !isEndedByStop(signal) ? await abandon(backend, deliveries) : deliveries;
  } catch (error) {
    if (error instanceof QueueError && error.code === "aborted" && isEndedByStop(signal)) return [];
    throw error;
  }
}

/**
 * Requeues the messages that were received for a client that has disconnected. Otherwise messages that never reached a
 * client would wait out their visibility timeout and count as failed (rule U1).
 */
export async function abandon(backend: JsonQueues, deliveries: readonly Delivery[]): Promise<never> {
  if (deliveries.length > 0) await backend.giveBack(deliveries.map(({ receipt }) => receipt));
  throw new QueueError("aborted");
}

export function deliveryOutput(delivery: Delivery<JsonBytes>, withFailures: boolean) {
  const { id, attempt, receipt, body, priority, publishedAtMs, visibilityMs } = delivery;
  const history = withFailures ? delivery.history : undefined;
  return {
    id,
    attempt,
    ack_token: encodeAckToken(receipt),
    data: nativeData(body),
    priority,
    ...attributeFields(delivery),
    published_at_ms: publishedAtMs,
    visibility_ms: visibilityMs,
    failures: history?.failures,
    last_attempt: history?.isLastAttempt,
  };
}

function withReplicas<Reply extends object>(
  reply: Reply,
  { replicas }: QueueStore["backend"],
): Reply & { replicas?: number } {
  return replicas === undefined ? reply : { ...reply, replicas };
}
