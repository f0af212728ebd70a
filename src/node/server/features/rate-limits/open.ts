import { ApiError, badField } from "../../../../api/errors.ts";
import { resetRate, takeRate } from "../../../../api/rate-limits.ts";
import type { RateDecision } from "../../../../core/cache/rate-counts.ts";
import type { CacheHost } from "../../../engine/cache/cache-host.ts";
import { RateHost } from "../../../engine/cache/rate-host.ts";
import type { RateRequest } from "../../../engine/cache/rate-messages.ts";
import { systemRandom } from "../../../io/crypto/random.ts";
import type { RunContext } from "../../plumbing/handlers/handler.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { seriesBy } from "../../plumbing/telemetry/exposition.ts";

/** Rate limits use the cache's ring and lease, but neither its memory nor its store. */
export function openRateLimits(context: NodeContext, cache: CacheHost): Subsystem {
  const { engine, clock } = context;
  const host = new RateHost(cache, engine, clock, systemRandom);
  const takes = { allowed: 0, refused: 0 };
  const decide = async (request: RateRequest, { idempotencyKey }: RunContext): Promise<RateDecision> => {
    if (idempotencyKey !== undefined) throw badField("Idempotency-Key", "is not supported: every request counts");
    const result = await host.request(request);
    if (typeof result !== "string") return result;
    throw new ApiError(result === "unknown" ? "outcome_unknown" : "home_unreachable");
  };
  return {
    handlers(register) {
      register(takeRate, async ({ name, key, limit, window: windowMs, cost }, run) => {
        const { isAllowed, remaining, retryAfterMs, resetMs } = await decide({ name, key, limit, windowMs, cost }, run);
        if (isAllowed) takes.allowed++;
        else takes.refused++;
        return { allowed: isAllowed, remaining, retry_after_ms: retryAfterMs, reset_ms: resetMs };
      });
      register(resetRate, async ({ name, key, limit, window: windowMs }, run) => {
        await decide({ name, key, limit, windowMs, cost: undefined }, run);
        return { status: "reset" as const };
      });
    },
    metrics: {
      text(page) {
        const { size, evictions } = host.counts;
        const results = seriesBy("result", Object.entries(takes));
        page.add("mufakat_rate_limit_takes_total", "counter", "Takes of rate limits that this node answered.", results);
        page.add("mufakat_rate_limit_keys", "gauge", "Counts of rate limits that this node keeps.", size);
        page.add("mufakat_rate_limit_evictions_total", "counter", "Counts forgotten for lack of room.", evictions);
      },
    },
    close: engine.addComponent(host),
  };
}
