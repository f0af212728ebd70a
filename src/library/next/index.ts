// The public interface of `mufakat/next`. It imports nothing from Next.js.
import { messageOf } from "../../core/kernel/thrown.ts";
import { MufakatError } from "../client/errors.ts";
import { readTags } from "../client/namespace/keys.ts";
import type { Tags } from "../client/namespace/tagged-load.ts";
import { readObject } from "../client/values.ts";
import { warnOnce } from "../client/warnings.ts";
import { MAX_TAG_LENGTH, TESTED_VERSIONS, usesOwnCache, warnIfUntested } from "./internals.ts";
import { revalidate } from "./revalidate.ts";
import { deps } from "./shared-store.ts";

export { functionCacheHandler } from "./function-handler.ts";
export { PageCacheHandler } from "./page-handler.ts";

const OLDEST_NEXT = TESTED_VERSIONS.oldest;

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
export function withCache<Config extends object>(config: Config = {} as Config): Config & CacheSettings {
  const { cacheHandlers } = readObject(config, "The configuration of Next.js") as Partial<CacheSettings>;
  if (deps.pathOf === undefined) throw new MufakatError("bad_request", "withCache belongs in next.config.");
  const version = deps.nextVersion?.() ?? OLDEST_NEXT;
  if (version.localeCompare(OLDEST_NEXT, "en", { numeric: true }) < 0) {
    const why = "With a shared cache, earlier versions answer 404 for some pages and keep others stale";
    throw new MufakatError(
      "bad_request",
      `mufakat/next needs Next.js ${OLDEST_NEXT} or later, not ${version}. ${why}.`,
    );
  }
  warnIfUntested(version);
  const functions = deps.pathOf("function-handler.mjs");
  return {
    ...config,
    cacheHandler: deps.pathOf("page-handler.mjs"),
    cacheHandlers: { ...cacheHandlers, default: functions, remote: functions },
    cacheMaxMemorySize: 0,
  };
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
  if (usesOwnCache()) warnOnce("invalidate does not reach this server's pages. Wrap its next.config in withCache.");
  if (all.some((tag) => tag.length > MAX_TAG_LENGTH)) {
    warnOnce(
      `invalidate got a tag of more than ${MAX_TAG_LENGTH} characters, which Next.js gives to no entry. Shorten it.`,
    );
  }
  // Next.js percent-encodes what a header cannot hold, in the tags of entries and of its own invalidations.
  return revalidate(all.map((tag) => tag.replace(/[^\t -~]+/g, encodeURIComponent)));
}

/** It does not throw, because released versions accept a call such as `invalidate(tag, { expire: 0 })`. */
function readFurtherTags(argument: unknown): string[] {
  try {
    return readTags(argument);
  } catch (error) {
    warnOnce(`invalidate takes only tags, and has ignored an argument: ${messageOf(error)}`);
    return [];
  }
}
