import { hashText } from "../../../../../core/kernel/hash-table.ts";

/** The shard number in Redis receipts. Embedded shards are 1 to 64, so the two kinds of receipt cannot be confused. */
export const INSTANCE = 1_000;

const RANDOM = 2 ** 32;
const MARKS = 2 ** 16;

/**
 * Builds a receipt's nonce, which includes a hash of the queue's name. Message numbers alone could not distinguish
 * another queue's receipt from a stale one.
 *
 * @param random 0…2⁴⁸−1
 */
export function markedNonce(random: number, queue: string): number {
  return markOf(queue) * RANDOM + (random % RANDOM);
}

export function isNonceOf(nonce: number, queue: string): boolean {
  return Math.floor(nonce / RANDOM) === markOf(queue);
}

/** The hash of a queue's name that its receipts' nonces include. Never 0, because nonce 0 means "not in flight". */
function markOf(queue: string): number {
  return ((hashText(queue) >>> 0) % (MARKS - 1)) + 1;
}

/**
 * Builds a message id from the message's number, which is unique only within its queue, and a hash of the queue's name.
 */
export function messageId(queue: string, message: number): string {
  return `${message.toString(36)}-${(hashText(queue) >>> 0).toString(36)}`;
}

/** @returns 0 if `id` is not a message id of this queue */
export function messageNumber(queue: string, id: string): number {
  const message = /^[0-9a-z]{1,10}-/.test(id) ? Number.parseInt(id, 36) : 0;
  return messageId(queue, message) === id ? message : 0;
}
