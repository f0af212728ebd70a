import { messageOf } from "../../core/kernel/thrown.ts";
import type { ClientSettings } from "../client/backend-access.ts";
import { connect } from "../client/connect.ts";
import { inRange } from "../client/errors.ts";
import { isServerRuntime } from "../client/runtime.ts";
import { readNumber } from "../client/values.ts";
import { failureWarning, warn } from "../client/warnings.ts";
import { libraryLimits } from "../limits.ts";
import { ClusterStore } from "./cluster-store.ts";
import { isLocal, variable } from "./internals.ts";
import { LocalStore } from "./local-store.ts";
import type { Store } from "./store.ts";

interface RuntimeDependencies {
  /** Reads the `MUFAKAT_*` environment variables, and the files that they name. */
  readVariables?: () => ClientSettings | undefined;
  /** Returns the path of a file beside the entry point. */
  pathOf?: (file: string) => string;
  nextVersion?: () => string | undefined;
}

/** What only Node can do. The Edge runtime loads the handlers too, so `node.ts` fills this in. */
export const deps: RuntimeDependencies = {};

/** The symbol is global, because Next.js loads the handlers from their files, and bundles a second copy for routes. */
const STORE = Symbol.for("mufakat.nextStore");
const MIB = 1024 * 1024;
const globals = globalThis as {
  [STORE]?: Store;
  AsyncLocalStorage?: { snapshot(): <Result>(run: () => Result) => Result };
};

/**
 * Runs the client outside the async context of any request. Inside one, Next.js treats reading the clock as a sign of a
 * dynamic page, and would send the client's own `fetch` through the cache.
 */
const outside = globals.AsyncLocalStorage?.snapshot() ?? ((run) => run());

/** The store of this process. */
export function sharedStore(): Store {
  try {
    return (globals[STORE] ??= outside(openStore));
  } catch (error) {
    return (globals[STORE] = brokenStore(error));
  }
}

/**
 * The store that is used if an environment variable is invalid. The site stays up without its cache, as it does with a
 * wrong token.
 */
function brokenStore(error: unknown): Store {
  const warnOfFailure = failureWarning();
  return {
    read: async () => warnOfFailure("Next.js goes on without its cache", error) as undefined,
    write: () => {},
    isFresh: async () => false,
    invalidate() {
      warn(`revalidating has failed: ${messageOf(error)}`);
      return Promise.reject(error);
    },
  };
}

function openStore(): Store {
  if (isLocal()) return new LocalStore();
  const { urls, ...settings } = deps.readVariables?.() ?? {};
  const name = "MUFAKAT_NEXT_NEAR_CACHE_MB";
  const megabytes = inRange(name, readNumber(variable(name) ?? 0, name), 0, libraryLimits.maxNearCacheBytes / MIB);
  const cluster = connect(urls, {
    ...settings,
    // Edge routes see the same variables as the Node server, but cannot have a near cache.
    nearCache: megabytes > 0 && isServerRuntime ? { maxBytes: megabytes * MIB } : undefined,
    transport: deps.readVariables === undefined ? "http" : undefined,
  });
  const store = new ClusterStore(cluster.cacheNamespace(variable("MUFAKAT_NEXT_NAMESPACE") ?? "next"));
  return {
    read: (key, request) => outside(() => store.read(key, request)),
    write: (key, entry) => outside(() => store.write(key, entry)),
    isFresh: (beganMs, tags) => outside(() => store.isFresh(beganMs, tags)),
    invalidate: (tags, isLazy) => outside(() => store.invalidate(tags, isLazy)),
  };
}
