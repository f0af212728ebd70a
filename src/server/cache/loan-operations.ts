import { borrowEntry, NEAR_CACHE_GRANT, pollLoans } from "../../api/cache/loans.ts";
import { ApiError } from "../../api/errors.ts";
import type { PollReply } from "../../cache/loan-messages.ts";
import type { CacheHost } from "../../engine/cache/cache-host.ts";
import type { Register, RunContext } from "../dispatch/handler.ts";
import type { CacheApi } from "./cache-api.ts";
import { shownValue } from "./operations.ts";

/** Registers the handlers that serve clients' near caches (rule C8). */
export function loanOperations(register: Register, cache: CacheApi, host: Pick<CacheHost, "lend" | "poll">): void {
  register(borrowEntry, async ({ key, borrower }, context) => {
    const { value, version, expiresInMs } = cache.peek(key) ?? (await cache.read(key, context.signal));
    const copyMs = host.lend(key, version, borrower, expiresInMs);
    const ttlMs = expiresInMs && (copyMs ?? Math.floor(expiresInMs));
    return { ...shownValue(value), version, expires_in_ms: ttlMs, lent: copyMs !== undefined };
  });

  register(pollLoans, async (poll, context) => {
    checkRight(context);
    const reply = await new Promise<PollReply>((resolve) => host.poll(poll, resolve));
    const { borrower, recalled, recalls, leaseMs, barredMs } = reply;
    return { borrower, recalled, recalls, lease_ms: leaseMs, barred_ms: barredMs };
  });
}

function checkRight({ requester }: RunContext): void {
  const rights = requester?.rights;
  if (rights === undefined || rights.hasRole("writer") || rights.token.allow.includes(NEAR_CACHE_GRANT)) return;
  const message = `A near cache can delay writes, so it needs the role writer or the grant ${NEAR_CACHE_GRANT}.`;
  throw new ApiError("forbidden", { message, details: { reason: "grant", grant: NEAR_CACHE_GRANT } });
}
