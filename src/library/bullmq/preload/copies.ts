// Finds the copies of BullMQ in a process. Node and Bun load its CommonJS build, also for an `import`.
import Module from "node:module";
import type * as bullmq from "bullmq";

/** The main module of one copy of BullMQ. */
export interface BullmqModule {
  readonly filename: string;
  /** It is incomplete while the module loads. */
  readonly exports: typeof bullmq;
  require(id: "./classes"): Pick<typeof bullmq, "Queue" | "RedisConnection">;
  require(id: "./utils/create-backend"): Pick<typeof bullmq, "getDefaultBackendFactory" | "setDefaultBackendFactory">;
}

/** The folder may have any name, because a package can be installed under an alias. */
const MAIN_FILE = /[\\/]dist[\\/]cjs[\\/]index\.js$/;

/** The same object as `require.cache`. Reaching it through `createRequire` would make bundlers warn. */
export const moduleCache = (Reflect.get(Module, "_cache") ?? {}) as Record<string, BullmqModule>;

export function isBullmq(filename: string, exports: unknown): boolean {
  return (
    MAIN_FILE.test(filename) && ["Queue", "QueueEvents", "RedisConnection"].every((name) => name in Object(exports))
  );
}

export function loadedCopies(): BullmqModule[] {
  return Object.keys(moduleCache)
    .filter((filename) => MAIN_FILE.test(filename) && isBullmq(filename, moduleCache[filename]?.exports))
    .flatMap((filename) => moduleCache[filename] ?? []);
}

/** Marks the backend factories of every copy of this library. */
export const OWN_FACTORY: symbol = Symbol.for("mufakat.bullmq.factory");
