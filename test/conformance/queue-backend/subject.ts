import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";

/**
 * Optional capabilities of a backend or its transport.
 *
 * - `any_bytes`: accepts bodies that are not JSON.
 * - `idempotency_keys`: applies a change once when it is retried with its key.
 * - `certain_hand_over`: knows whether a consumer got its delivery. Over a network, a reply can be in flight when the
 * consumer disconnects.
 * - `waiting_notices`: reports that a request has been applied and waits.
 */
export type Ability = "any_bytes" | "idempotency_keys" | "certain_hand_over" | "waiting_notices";

/** A queue backend under test. */
export interface QueueSubject {
  readonly name: string;
  /** Called once. The tests share the backend but use separate queues. */
  open(): Promise<QueueBackend>;
  readonly lacks?: readonly Ability[];
}
