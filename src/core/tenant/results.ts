import { readBytes, writeBytes } from "../kernel/snapshot-blocks.ts";
import { blob, type Field, oneOf, varint } from "../machine/fields.ts";
import type { Refusal } from "../machine/types.ts";
import { type Variant, variant } from "../machine/variants.ts";

// The results that the commands of any tenant may have.

/** An error is encoded and hashed by its index, so only append to this list. */
export const ERROR_CODES = [
  "cancelled",
  "stale_operation",
  "idempotency_key_reused",
  "limit",
  "stale_request",
  "request_id_reused",
] as const;

export type ShardRefusal =
  | Refusal
  /** The request id is older than any that its client may still retry, or belongs to another request. */
  | { readonly type: "error"; readonly code: "stale_request" | "request_id_reused" };

const errorCode = oneOf(ERROR_CODES);
export const refused: Variant<ShardRefusal> = {
  type: "error",
  code: 0,
  since: 0,
  body: {
    write(writer, refusal) {
      errorCode.write(writer, refusal.code);
      if (refusal.code === "limit") writer.string(refusal.limit);
    },
    read(reader) {
      const code = errorCode.read(reader);
      return code === "limit" ? { type: "error", code, limit: reader.string() } : { type: "error", code };
    },
  },
};

/** Bytes that a snapshot may split among its blocks. */
export function bytesUpTo(maxBytes: number): Field<Uint8Array> {
  return { ...blob, stored: { write: writeBytes, read: (input) => readBytes(input, maxBytes) } };
}

export const done = variant({ type: "done", code: 7, fields: {} });
/** The number of items that the command affected. */
export const counted = variant({ type: "counted", code: 8, fields: { count: varint } });
