import type { Output } from "../../client/operations.ts";

export type Semaphore = Output<"semaphores.list">["semaphores"][number];

/** The holders and waiters of a lock or a semaphore. */
export interface Claims {
  readonly name: string;
  readonly holders: readonly { readonly owner: string }[];
  readonly queue: readonly { readonly owner: string; readonly waiting_for_ms: number }[];
}
