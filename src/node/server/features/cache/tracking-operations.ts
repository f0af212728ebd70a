import {
  readTrackedEntry,
  keepEntry,
  nearCacheStatistics,
  NEAR_CACHE_GRANT,
  pollRecalls,
} from "../../../../api/cache/tracking.ts";
import { ApiError } from "../../../../api/errors.ts";
import { type JsonBytes, JsonText } from "../../../../api/json-text.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import type { PollReply } from "../../../../core/cache/tracking-messages.ts";
import type { CacheHit } from "../../../engine/cache/cache-backend.ts";
import type { CacheHost } from "../../../engine/cache/cache-host.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import type { CacheApi } from "./cache-api.ts";
import { shownValue } from "./operations.ts";
import type { SlowClients } from "./slow-clients.ts";

/** Registers the handlers that serve clients' near caches (rule C8). */
export function trackingOperations(
  register: Register,
  cache: CacheApi,
  host: Pick<CacheHost, "track" | "poll">,
  counts: { readonly hits: number },
  slowClients: SlowClients,
): void {
  const track = (
    key: string,
    clientId: number,
    { value, version, expiresInMs }: CacheHit,
  ): OperationOutput<typeof readTrackedEntry> => {
    const copyMs = host.track(key, version, clientId, expiresInMs);
    const ttlMs = expiresInMs && (copyMs ?? Math.floor(expiresInMs));
    return { ...shownValue(value), version, expires_in_ms: ttlMs, lent: copyMs !== undefined };
  };

  register(readTrackedEntry, async ({ key, borrower }, context) =>
    track(key, borrower, cache.peek(key) ?? (await cache.read(key, context.signal))),
  );

  register(keepEntry, async ({ key, borrower }) => {
    const hit = cache.peekUncounted(key);
    if (hit === undefined)
      throw new ApiError("absent", {
        message: "This node has no copy to track: read the key again.",
        details: { key },
      });
    return track(key, borrower, hit);
  });

  register(nearCacheStatistics, async (_, { requester }) => ({
    hits: counts.hits,
    slow_clients: requester?.rights?.isRestricted === true ? [] : slowClients.latestFirst(),
  }));

  register(pollRecalls, async (poll, context) => {
    requireNearCacheRight(context);
    const client = poll.client ?? describeUnnamed(context);
    const reply = await new Promise<PollReply>((resolve) =>
      host.poll({ ...poll, clientId: poll.borrower, client }, resolve),
    );
    const { clientId: borrower, recalled, recalls, leaseMs, barredMs } = reply;
    const refreshed = reply.refreshed?.map(({ key, json, version, expiresInMs }) => {
      // The cast is safe: only JSON values are sent to near caches as refreshes.
      return { key, data: new JsonText(json as JsonBytes), version, expires_in_ms: expiresInMs };
    });
    return { borrower, recalled, recalls, lease_ms: leaseMs, barred_ms: barredMs, refreshed };
  });
}

/** A client need not send a name. Its token and address then identify it. */
function describeUnnamed({ requester }: RunContext): string | undefined {
  return requester && `${requester.rights?.token.label ?? "unnamed"} at ${requester.address() ?? "an unknown address"}`;
}

function requireNearCacheRight({ requester }: RunContext): void {
  const rights = requester?.rights;
  if (rights === undefined || rights.hasRole("writer") || rights.token.allow.includes(NEAR_CACHE_GRANT)) return;
  const message = `A near cache can delay writes, so it needs the role writer or the grant ${NEAR_CACHE_GRANT}.`;
  throw new ApiError("forbidden", { message, details: { reason: "grant", grant: NEAR_CACHE_GRANT } });
}
