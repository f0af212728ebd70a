import Module from "node:module";
import type * as threads from "node:worker_threads";
import { warnOnce } from "../../client/warnings.ts";

interface ThreadOptions {
  readonly preload?: string | readonly string[];
}

/**
 * Loads `node:worker_threads` without an `import`. Bun freezes a built-in module's named exports at its first `import`,
 * which must therefore come after {@link preloadInBunThreads} has replaced `Worker`.
 */
export function workerThreads(): typeof threads {
  return Module.prototype.require.call(new Module(""), "node:worker_threads") as typeof threads;
}

/** Adds to the `preload` option of Bun's threads, which ignore `execArgv`. */
export function withPreload(options: object | undefined, file: string): object {
  return { ...options, preload: [file, (options as ThreadOptions | undefined)?.preload ?? []].flat() };
}

/** Bun 1.5 does not pass `--preload` on to threads. This can go when the tests of `register` pass without it. */
export function preloadInBunThreads(file: string): void {
  for (const owner of [globalThis, workerThreads()] as { Worker: new (...parameters: never[]) => object }[]) {
    owner.Worker = new Proxy(owner.Worker, {
      construct: (type, [script, options, ...rest]: [unknown, object?, ...unknown[]], subclass): object =>
        Reflect.construct(type, [script, withPreload(options, file), ...rest], subclass),
    });
  }
}

export async function warnIfBunThreadsAreMissed(): Promise<void> {
  const { Worker, isMainThread } = await import("node:worker_threads");
  if (!isMainThread || Worker === workerThreads().Worker) return;
  warnOnce(
    "make mufakat/bullmq/register Bun's first preload. Otherwise queues in the program's own threads use Redis.",
  );
}
