import type { RateDecision, RateKey } from "../../../core/cache/rate-counts.ts";
import { checked, type Field, flag, optional, positive, string, struct, varint } from "../../../core/machine/fields.ts";

export interface RateRequest extends RateKey {
  /** The amount to add to the key's count. Undefined resets the count. */
  readonly cost: number | undefined;
}

export type RateMessage =
  | { readonly type: "rateRequest"; readonly id: number; readonly request: RateRequest }
  /** Without a decision, the sender is not the key's home and has counted nothing. */
  | { readonly type: "rateReply"; readonly id: number; readonly decision: RateDecision | undefined };

const request: Field<RateRequest> = checked(
  struct({ name: string, key: string, limit: positive, windowMs: positive, cost: optional(varint) }),
  ({ cost = 0, limit }) => cost <= limit,
  "a cost must be within its limit",
);
const decision: Field<RateDecision> = struct({
  isAllowed: flag,
  remaining: varint,
  retryAfterMs: varint,
  resetMs: varint,
});

export const rateRequest = struct({ id: varint, request });
export const rateReply = struct({ id: varint, decision: optional(decision) });
