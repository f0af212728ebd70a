import type { Receipt, SettlementResult } from "../../../../../core/queue/types.ts";
import { INSTANCE, isNonceOf } from "./message-ids.ts";

/** The settlement results, indexed by the codes that lua/settling.lua returns. */
const ENDS: readonly SettlementResult[] = ["done", "dead", "stale_attempt", "unknown_receipt"];

/** Whether the receipt could have been issued by this queue. */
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
