import { hash } from "node:crypto";

/**
 * Derives a UUID from a native id, because Spring Cloud AWS refuses a MessageId of any other form. A deduplicated send
 * gets the UUID of the original message.
 */
export function messageIdOf(clusterId: string, nativeId: string): string {
  const hex = hash("md5", `${clusterId} ${nativeId}`, "hex");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-3${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20)}`;
}

/**
 * Derives an SQS `SequenceNumber` from a native id. That id is `SHARD-NUMBER`, and the numbers within a queue only
 * rise.
 */
export function sequenceNumberOf(nativeId: string): string {
  return nativeId.slice(nativeId.indexOf("-") + 1).padStart(20, "0");
}

export function nativeIdOf({ shard, message }: { readonly shard: number; readonly message: number }): string {
  return `${shard}-${message}`;
}
