import type { Output } from "../../library/client/operations.ts";
import type { Claims } from "../../troubles/locks.ts";

export type Semaphore = Output<"semaphores.list">["semaphores"][number];

/**
 * The longest current wait. Skips locks that are used for leader election, whose waiters are meant to wait for as long
 * as the leader lives.
 */
export function longestWait(claims: readonly Claims[]): { readonly name: string; readonly ms: number } | undefined {
  return claims
    .flatMap(({ name, election, queue }) => (election ? [] : queue.map((each) => ({ name, ms: each.waiting_for_ms }))))
    .sort((a, b) => b.ms - a.ms)[0];
}
