// `mufakat/bullmq/register` makes the cluster the default backend of every copy of BullMQ in the process. NODE_OPTIONS
// also reaches npm and other tools, so the client loads only when the application creates one of BullMQ's objects.
import { createRequire } from "node:module";
import type { ClientSettings } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import type * as clientEntry from "../client/index.ts";
import { readVariables } from "../client/node/variables.ts";
import { warnOnce } from "../client/warnings.ts";
import type * as backendEntry from "./index.ts";
import { type BullmqModule, OWN_FACTORY } from "./preload/copies.ts";
import { makePreloadAbsolute, warnOfNodeOptionsUnderPm2 } from "./preload/flags.ts";
import { receivedHandover } from "./preload/handover.ts";
import { libraryFile, registerFile } from "./preload/library-file.ts";
import { watchRedisConnections, watchRedisUse } from "./preload/redis-guard.ts";
import { requireWithCopy, watchCopies } from "./preload/require-hook.ts";
import { preloadInBunThreads, warnIfBunThreadsAreMissed } from "./preload/threads.ts";
import { checkBullmqVersion } from "./version.ts";

type Factory = ReturnType<typeof backendEntry.backend>;

/** A sandbox may load this module twice: through NODE_OPTIONS, and through the flag that its worker adds. */
const REGISTERED = Symbol.for("mufakat.bullmq.registered");

/** The `RedisConnection` class of each copy of BullMQ whose default backend is the cluster. */
const knownConnections = new Set<new (...parameters: never[]) => object>();
let cluster: Cluster | undefined;

function ownFile(): string {
  const file = registerFile(import.meta.url);
  if (file !== undefined) return file;
  throw new MufakatError(
    "bad_request",
    'mufakat/bullmq/register cannot run in a bundle. Mark "mufakat" and "bullmq" as external in the bundler, or call `setDefaultBackendFactory(backend(connect()))` in place of the import.',
  );
}

/** The client connects on first use, because the application may first load its variables from a file. */
function connectClient(): Cluster {
  // pm2 or dotenv may have set NODE_OPTIONS since this module loaded.
  makePreloadAbsolute(ownFile());
  warnOfNodeOptionsUnderPm2();
  const { urls, ...options } = readClientSettings();
  const file = libraryFile(import.meta.url, "client/node");
  return (createRequire(file)(file) as typeof clientEntry).connect(urls, options);
}

/** A sandbox uses its worker's settings. Any other process reads the same variables as the `mufakat` command. */
function readClientSettings(): ClientSettings {
  const handover = receivedHandover();
  if (handover === undefined) return requireVariables();
  if (handover.settings !== undefined) return handover.settings;
  throw new MufakatError(
    "bad_request",
    "A sandboxed processor cannot reach its worker's cluster, which is in memory or has a custom transport. Give the Worker a function, or call setDefaultBackendFactory in the processor's file.",
  );
}

function requireVariables(): ClientSettings {
  const settings = readVariables();
  if (settings !== undefined) return settings;
  throw new MufakatError(
    "bad_request",
    "mufakat/bullmq/register needs the cluster's address: set MUFAKAT_URL, for example to localhost:8001.",
  );
}

function loadFactory(copy: BullmqModule): Factory {
  cluster ??= connectClient();
  return (requireWithCopy(libraryFile(import.meta.url, "bullmq/index"), copy) as typeof backendEntry).backend(cluster);
}

function setDefault(copy: BullmqModule): void {
  const { Queue, RedisConnection } = copy.require("./classes");
  checkBullmqVersion(Queue, copy.filename);
  const defaults = copy.require("./utils/create-backend");
  let factory: Factory | undefined;
  const lazyFactory: Factory = (...parameters) => {
    factory ??= loadFactory(copy);
    // Replace the lazy factory with the real one, which prepares its workers' sandboxes only if it is the default.
    if (defaults.getDefaultBackendFactory() === lazyFactory) defaults.setDefaultBackendFactory(factory);
    return factory(...parameters);
  };
  // Keep a mufakat backend that is already the default. A test may have chosen `memoryCluster()` before it imports the
  // application, and must not reach the real cluster.
  if (!(OWN_FACTORY in defaults.getDefaultBackendFactory())) defaults.setDefaultBackendFactory(lazyFactory);
  knownConnections.add(RedisConnection);
  watchRedisUse(RedisConnection.prototype, warnOfRedis);
}

function checkRedisConnection(connection: object): void {
  if (![...knownConnections].some((type) => connection instanceof type)) {
    throw new MufakatError(
      "bad_request",
      'This copy of BullMQ would use Redis: it is bundled, or another loader has hidden it from mufakat. Mark "bullmq" as external in the bundler, or call `setDefaultBackendFactory(backend(connect()))` in the program. Both need BullMQ 6.2 or a later 6.',
    );
  }
  warnOfRedis();
}

function warnOfRedis(): void {
  warnOnce(
    "one of BullMQ's objects still uses Redis. It is a Relay, the program has chosen its backend, or it was created before mufakat/bullmq/register loaded.",
  );
}

if (!(REGISTERED in globalThis)) {
  makePreloadAbsolute(ownFile());
  Object.defineProperty(globalThis, REGISTERED, { value: true });
  watchRedisConnections(checkRedisConnection);
  watchCopies(setDefault);
  if ("Bun" in globalThis) {
    preloadInBunThreads(ownFile());
    void warnIfBunThreadsAreMissed();
  }
}
