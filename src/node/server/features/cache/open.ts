import { CacheHost, type TrackingMark } from "../../../engine/cache/cache-host.ts";
import { EngineCache } from "../../../engine/cache/engine-cache.ts";
import { OriginCache } from "../../../engine/cache/origin-cache.ts";
import { systemRandom } from "../../../io/crypto/random.ts";
import { sleep } from "../../plumbing/base/promises.ts";
import { cacheBacking } from "./backing.ts";
import { CacheApi } from "./cache-api.ts";
import { DEFAULT_CACHE } from "../../plumbing/base/configuration.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { OpenStore } from "./open-store.ts";
import { trackingOperations } from "./tracking-operations.ts";
import { cacheMetrics } from "./metrics.ts";
import { cacheOperations } from "./operations.ts";
import { SlowClients } from "./slow-clients.ts";

/** What the cache needs beyond the common context. */
export interface CacheContext extends NodeContext {
  readonly cacheStore?: OpenStore | undefined;
  /** Remembers across restarts that a near cache has used this node. */
  readonly trackingMark?: TrackingMark;
  /** Overrides the default duration of this node's cache lease. */
  readonly cacheLeaseMs?: number;
}

/**
 * How long a stopping node waits for clients' near caches to give up their leases, and then again for its own
 * write-backs.
 */
const LEAVE_MS = 1_000;
const POLL_MS = 5;

const EXCLUDED =
  "this node was unresponsive for too long and was excluded from the cache: values held only here are lost, as are its counts of rate limits";
const SLOW_CLIENT =
  "a near cache has delayed a write: unblock the client's event loop, or call close() before it exits";

export interface CacheSubsystem extends Subsystem {
  readonly api: CacheApi;
  readonly host: CacheHost;
}

/** Connects a node's cache to its engine, its store or origin, and the API. */
export function openCache(context: CacheContext): CacheSubsystem {
  const { configuration, clock, engine, groups, group, cacheStore, trackingMark, log } = context;
  const { maxEntries, maxBytes } = configuration.cache ?? DEFAULT_CACHE;
  const bounds = { maxEntries, maxBytes };
  const machine = group.state;
  const host = new CacheHost(
    {
      bounds,
      clock,
      leaseMs: context.cacheLeaseMs,
      random: systemRandom,
      group: groups.control,
      roster: () => machine.roster.current,
      backing: cacheStore && cacheBacking(cacheStore.store),
      trackingMark,
      onExcluded: (values) => log.warn({ values }, EXCLUDED),
    },
    engine,
  );
  machine.roster.onChange = (roster) => host.rosterChanged(roster);
  engine.addComponent(host);
  const backend =
    cacheStore?.store.servedBy === "origin"
      ? new OriginCache(host, { ...bounds, origin: cacheStore.store, nowMs: () => clock.monotonicMs() })
      : new EngineCache(host, bounds);
  const api = new CacheApi(backend, cacheStore?.router, {
    clock,
    ring: () => host.ring,
    isReadOnly: backend instanceof OriginCache,
  });
  const slowClients = new SlowClients(clock);
  host.node.tracking.onSlow = (client = "unnamed") => {
    slowClients.add(client);
    log.warn({ client }, SLOW_CLIENT);
  };
  return {
    api,
    host,
    handlers(register) {
      cacheOperations(register, api, configuration.nodeId);
      trackingOperations(register, api, host, host.node.tracking.counts, slowClients);
    },
    metrics: cacheMetrics(api, host.node.tracking),
    refuse: () => stopTracking(host),
    leave: () => leave(host),
  };
}

/**
 * Makes clients' near caches give up their leases. Call this before the connections close, because the clients need
 * them to do so. Otherwise writes would wait for those leases to expire.
 */
async function stopTracking(host: CacheHost): Promise<void> {
  host.stopTracking();
  await waitUntil(() => host.node.tracking.clients === 0);
}

/**
 * Writes cache lines back and leaves the cache's membership, so that other nodes need not wait for this node's lease to
 * expire.
 */
async function leave(host: CacheHost): Promise<void> {
  host.leave();
  await waitUntil(() => host.hasLeft);
}

async function waitUntil(isDone: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + LEAVE_MS;
  while (!isDone() && performance.now() < deadlineMs) await sleep(POLL_MS);
}
