// The public interface of `mufakat/next`. It imports nothing from Next.js.
import { messageOf } from "../../core/kernel/thrown.ts";
import { MufakatError } from "../client/errors.ts";
import { readTags } from "../client/namespace/keys.ts";
import type { Tags } from "../client/namespace/tagged-load.ts";
import { readObject } from "../client/values.ts";
import {
  isOlder,
  KEEPS_TAGS_FROM,
  MAX_TAG_LENGTH,
  TESTED_VERSIONS,
  requireHandlers,
  warnIfUntested,
} from "./internals.ts";
import { revalidate } from "./revalidate.ts";
import { deps } from "./shared-store.ts";

export { functionCacheHandler } from "./function-handler.ts";
export { PageCacheHandler } from "./page-handler.ts";

/** The options that a user may expect `withCache` to take, and the variables that take their place. */
const VARIABLES = {
  url: "MUFAKAT_URL",
  urls: "MUFAKAT_URL",
  token: "MUFAKAT_TOKEN",
  ca: "MUFAKAT_CA",
  namespace: "MUFAKAT_NEXT_NAMESPACE",
  nearCache: "MUFAKAT_NEXT_NEAR_CACHE_MB",
};

/** The parts of Next.js's configuration that {@link withCache} reads. */
interface NextConfig extends Partial<CacheSettings> {
  readonly cacheComponents?: unknown;
  readonly experimental?: { readonly useCache?: unknown };
}

/** The settings of Next.js that {@link withCache} makes. */
export interface CacheSettings {
  cacheHandler: string;
  cacheHandlers: Record<string, string>;
  cacheMaxMemorySize: number;
}

/**
 * Adds both cache handlers to the configuration of Next.js.
 *
 * @example
 * ```ts
 * console.log(withCache({ cacheComponents: true, partialPrefetching: true }));
 * ```
 */
export function withCache<Config extends object>(config?: Config): Config & CacheSettings;
export function withCache(given: object = {}, surplus?: unknown): CacheSettings {
  const config = readObject(given, "The configuration of Next.js") as NextConfig;
  const misplaced = Object.entries(VARIABLES).find(([name]) => Reflect.get(config, name) !== undefined);
  if (misplaced !== undefined) refuse(`withCache has no option "${misplaced[0]}". Give the servers ${misplaced[1]}.`);
  if (surplus !== undefined) {
    const variables = [...new Set(Object.values(VARIABLES))].join(", ");
    refuse(`withCache takes only the configuration of Next.js. Its own settings are the variables ${variables}.`);
  }
  if (deps.pathOf === undefined) refuse("withCache belongs in next.config.");
  const version = deps.nextVersion?.();
  if (version !== undefined) checkVersion(version, config);
  const functions = deps.pathOf("function-handler.mjs");
  return {
    ...config,
    cacheHandler: deps.pathOf("page-handler.mjs"),
    cacheHandlers: { ...config.cacheHandlers, default: functions, remote: functions },
    cacheMaxMemorySize: 0,
  };
}

function checkVersion(version: string, { cacheComponents, experimental }: NextConfig): void {
  const { oldest } = TESTED_VERSIONS;
  if (isOlder(version, oldest)) {
    const why = "With a shared cache, earlier versions answer 404 for some pages and keep others stale";
    refuse(`mufakat/next needs Next.js ${oldest} or later, not ${version}. ${why}.`);
  }
  if ((cacheComponents || experimental?.useCache) && isOlder(version, KEEPS_TAGS_FROM)) {
    const why = "Earlier versions lose some tags, so an old value could outlast its revalidation";
    refuse(`With "use cache", mufakat/next needs Next.js ${KEEPS_TAGS_FROM} or later, not ${version}. ${why}.`);
  }
  warnIfUntested(version);
}

function refuse(message: string): never {
  throw new MufakatError("bad_request", message);
}

/**
 * Expires the tags on all servers, and can be awaited. In a Route Handler, `revalidateTag` begins its work only when
 * the handler has returned, so the response does not show whether it succeeded.
 *
 * @example
 * ```ts
 * await invalidate("product:7", "menu");
 * ```
 */
export function invalidate(tags: Tags, ...more: readonly Tags[]): Promise<void>;
export function invalidate(tags: Tags): Promise<void>;
export async function invalidate(tags: Tags, ...more: readonly unknown[]): Promise<void> {
  // `list.map(invalidate)` passes an index and the list too. The second signature is for that call.
  const [index, list] = more;
  const isCallback = typeof index === "number" && Array.isArray(list) && list[index] === tags;
  const all = [...readTags(tags), ...(isCallback ? [] : more.flatMap(readFurtherTags))];
  requireHandlers();
  if (all.some((tag) => tag.length > MAX_TAG_LENGTH)) {
    refuse(
      `invalidate got a tag of more than ${MAX_TAG_LENGTH} characters, which Next.js gives to no entry. Shorten it.`,
    );
  }
  // Next.js percent-encodes what a header cannot hold, in the tags of entries and of its own invalidations.
  return revalidate(all.map((tag) => tag.replace(/[^\t -~]+/g, encodeURIComponent)));
}

function readFurtherTags(argument: unknown): string[] {
  try {
    return readTags(argument);
  } catch (error) {
    return refuse(`invalidate takes only tags, and always expires them at once. ${messageOf(error)}`);
  }
}
