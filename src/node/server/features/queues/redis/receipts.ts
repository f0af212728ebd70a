import type { Receipt, SettlementResult } from "../../../../../core/queue/types.ts";
import { INSTANCE, isNonceOf } from "./message-ids.ts";

/** The index is the code in lua/settling.lua. */
const ENDS: readonly SettlementResult[] = ["done", "dead", "stale_attempt", "unknown_receipt"];

/** Whether the queue can have issued the receipt. */
export function isReceiptOf(receipt: Receipt, queue: string): boolean {
  return receipt.queue === queue && receipt.shard === INSTANCE && isNonceOf(receipt.nonce, queue);
}

/** Receipts as script arguments. */
export function receiptInputs(receipts: readonly Receipt[]): number[] {
  return receipts.flatMap(({ message, attempt, nonce }) => [message, attempt, nonce]);
}

export function decodeEnds(codes: readonly number[]): SettlementResult[] {
  return codes.map((code) => ENDS[code] ?? "unknown_receipt");
}
