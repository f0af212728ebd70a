/** Opens the outside services that a node's settings name. */
import { networkInterfaces } from "node:os";
import type { HostPort } from "../../../../api/text/addresses.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { systemClock } from "../../../io/clocks.ts";
import type { InspectedDirectory } from "../../../io/disk/data-directory.ts";
import { systemResolve } from "../../../io/peer/addresses.ts";
import { RedisHealth } from "../../../io/redis/health.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { openCacheStore } from "../../features/cache/open-store.ts";
import type { HostedGroups } from "../../plumbing/groups/hosted-groups.ts";
import { AddressGuard } from "../../features/push/address-guard.ts";
import { systemDial } from "../../features/push/dial.ts";
import type { Endpoints } from "../../features/push/endpoints.ts";
import { NetworkEndpoints } from "../../features/push/network-endpoints.ts";
import { openRedisQueues } from "../../features/queues/redis/redis-queues.ts";
import { randomNonce } from "../../plumbing/base/random-id.ts";
import type { OnClose } from "../../plumbing/subsystem/subsystem.ts";
import type { AssemblyContext } from "../subsystems.ts";
import { openRedisAccess, type RedisPeers } from "../../plumbing/redis/redis-access.ts";
import type { OtlpTracer } from "../../plumbing/telemetry/tracing/otlp-tracer.ts";

/** Loads OpenTelemetry only if tracing is on. */
export async function openTracer(
  { tracesUrl, nodeId }: NodeConfiguration,
  log: Logger,
  onClose: OnClose,
): Promise<OtlpTracer | undefined> {
  if (tracesUrl === undefined) return undefined;
  const otlp = await import("../../plumbing/telemetry/tracing/otlp-tracer.ts");
  const tracer = new otlp.OtlpTracer(tracesUrl, nodeId, log);
  onClose(() => tracer.close());
  return tracer;
}

/** @throws {StartError} if a store is misconfigured */
export async function openStores(
  configuration: NodeConfiguration,
  directory: InspectedDirectory,
  peers: RedisPeers,
  log: Logger,
  onClose: OnClose,
): Promise<Pick<AssemblyContext, "queueStore" | "cacheStore" | "redisHealth">> {
  const { nodeId, redis, cache } = configuration;
  const access = await openRedisAccess(configuration, log, directory, peers);
  const user = { clusterName: directory.identity.clusterName, nodeId, log };
  const wallMs = (): number => systemClock.wallMs();
  const queueStore = redis && access && (await openRedisQueues({ ...user, ...access, nonce: randomNonce, wallMs }));
  onClose(() => queueStore?.close());
  const cacheStore = cache?.behind && (await openCacheStore(cache.behind, user, access));
  onClose(() => cacheStore?.close());
  const redisHealth = [queueStore?.router, cacheStore?.router].flatMap((router) =>
    router ? [new RedisHealth(router)] : [],
  );
  for (const health of redisHealth) {
    health.watch();
    onClose(() => health.close());
  }
  return { queueStore, cacheStore, redisHealth };
}

/**
 * Opens the client for webhook pushes, limited to the targets that `--push-to` allows.
 *
 * @param bound the addresses at which this node listens
 */
export function openEndpoints(
  { pushTo, security }: NodeConfiguration,
  groups: HostedGroups,
  bound: readonly HostPort[],
): Endpoints {
  const clusterAddresses = (): HostPort[] => {
    const members = [...groups.control.followMembers().replicas.values()];
    const known = [...bound, ...members.flatMap((node) => [node?.clientAddress ?? [], node?.peerAddress ?? []].flat())];
    // Members do not announce their `--tls-port`, but it is usually the same as this node's.
    const port = security?.tlsPort;
    return port === undefined ? known : [...known, ...known.map(({ host }) => ({ host, port }))];
  };
  const localAddresses = (): string[] =>
    Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []);
  const guard = new AddressGuard({ allowed: pushTo, resolve: systemResolve, clusterAddresses, localAddresses });
  return new NetworkEndpoints(guard, systemDial);
}
