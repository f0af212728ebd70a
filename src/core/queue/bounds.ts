import { limits } from "../kernel/limits.ts";
import { struct, upTo, type ValueOf } from "../machine/fields.ts";

// The bounds of a queue (rule U9). They count its messages in every state, because all of them take disk space.

export const queueBounds = struct({ maxMessages: upTo(limits.maxMessages), maxBytes: upTo(limits.maxQueuedBytes) });
/** A queue's limits on messages and bytes. 0 means no limit. */
export type QueueBounds = ValueOf<typeof queueBounds>;

export const NO_BOUNDS: QueueBounds = { maxMessages: 0, maxBytes: 0 };

export interface QueueContents {
  readonly messages: number;
  readonly bytes: number;
}

/**
 * The size limits that apply to a queue: for each limit, the queue's own value or else the default.
 *
 * @returns undefined if the queue is unlimited
 */
export function boundsInForce(own: QueueBounds | undefined, defaults: QueueBounds): QueueBounds | undefined {
  const maxMessages = own?.maxMessages || defaults.maxMessages;
  const maxBytes = own?.maxBytes || defaults.maxBytes;
  return maxMessages === 0 && maxBytes === 0 ? undefined : { maxMessages, maxBytes };
}

/** The size limit that these contents would exceed, named as in a `limit` error, or undefined if they fit. */
export function exceededBound(
  { maxMessages, maxBytes }: QueueBounds,
  { messages, bytes }: QueueContents,
): "queueMaxMessages" | "queueMaxBytes" | undefined {
  if (maxMessages > 0 && messages > maxMessages) return "queueMaxMessages";
  return maxBytes > 0 && bytes > maxBytes ? "queueMaxBytes" : undefined;
}

/** How many of the messages the queue has room for. */
export function countFitting(
  bounds: QueueBounds,
  { messages, bytes }: QueueContents,
  arrivals: readonly { readonly body: Uint8Array }[],
): number {
  const after = { messages, bytes };
  const count = arrivals.findIndex(({ body }) => {
    after.messages += 1;
    after.bytes += body.length;
    return exceededBound(bounds, after) !== undefined;
  });
  return count === -1 ? arrivals.length : count;
}

/**
 * Like {@link countFitting}, but an empty queue accepts one message of any size. Otherwise an event larger than the
 * queue's bound would block its topic subscription indefinitely.
 */
export function countAdmitted(
  bounds: QueueBounds | undefined,
  contents: QueueContents,
  arrivals: readonly { readonly body: Uint8Array }[],
): number {
  if (bounds === undefined) return arrivals.length;
  return Math.max(countFitting(bounds, contents, arrivals), contents.messages === 0 ? 1 : 0);
}

type Counted = Readonly<Record<"ready" | "delayed" | "inFlight" | "dead" | "bytes", number>>;

export function contentsOf({ ready, delayed, inFlight, dead, bytes }: Counted): QueueContents {
  return { messages: ready + delayed + inFlight + dead, bytes };
}

/**
 * How full the queue is: the higher used fraction of its message and byte limits, or undefined if it has neither. The
 * result can exceed 1 if a limit was lowered.
 */
export function fillOf(queue: Counted & { readonly bounds?: QueueBounds | undefined }): number | undefined {
  if (queue.bounds === undefined) return undefined;
  const { messages, bytes } = contentsOf(queue);
  return Math.max(messages / (queue.bounds.maxMessages || Infinity), bytes / (queue.bounds.maxBytes || Infinity));
}
