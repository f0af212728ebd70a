import { hashText } from "../kernel/hash-table.ts";

/**
 * A 31-bit hash of a command's kind, queue and number of items. It checks that a stored result fits a retried command.
 * Unlike a fingerprint, it does not read the items.
 */
export function usualShape(kind: string, queue: string, items: number): number {
  return (Math.imul(hashText(kind), 31) + hashText(queue) + items) & 0x7fff_ffff;
}
