import { ApiError } from "../../../src/api/errors.ts";
import type { Operation } from "../../../src/api/operation.ts";
import { cacheDirectives, deltaSeconds } from "../../../src/api/text/cache-control.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Run, RunContext } from "../../../src/node/server/plumbing/handlers/handler.ts";
import type { RawInput } from "../../../src/node/server/plumbing/dispatch/validate.ts";
import { add, badHeader } from "../input.ts";

/** Header descriptions for the OpenAPI document. */
const IF_MATCH = "ETags, or `*` for any: the value must match one of them, as with `if_version`";
const IF_NONE_MATCH = "ETags that the value must not match, or `*` to require that no value exists";
const KNOWN_TAGS = "ETags that the client has cached: the reply is 304 if one is still current";

export const readHeaders = { known: { "If-None-Match": KNOWN_TAGS, "If-Match": `${IF_MATCH}, else 412` } };
export const conditionHeaders = {
  known: { "If-Match": IF_MATCH, "If-None-Match": IF_NONE_MATCH },
  read: readConditions,
  run: runUnderConditions,
};
export const writeHeaders = {
  known: { ...conditionHeaders.known, "Cache-Control": "`max-age=SECONDS`, as `ttl`" },
  read: readWriteHeaders,
  run: runUnderConditions,
};

/** A version that no cached value ever has, so that a condition on it always fails. */
const NO_VERSION = "0";
const versionPattern = /^[\w.~-]{1,64}$/;
/** Bounds the retries of a conditional write. An attempt fails only when another client's write has succeeded. */
const MAX_TRIES = 64;

type Tags = "*" | readonly { readonly tag: string; readonly isWeak: boolean }[];

/** The `If-Match` and `If-None-Match` headers of a request (RFC 9110 §13.1). An absent header is undefined. */
class Conditions {
  private constructor(
    private readonly match: Tags | undefined,
    private readonly noneMatch: Tags | undefined,
  ) {}

  /** @throws {ApiError} if a write has a header that is neither `*` nor a list of ETags; reads ignore such a header */
  static of(headers: Headers, isChange: boolean): Conditions | undefined {
    const [match, noneMatch] = ["If-Match", "If-None-Match"].map((name) => {
      const text = headers.get(name);
      const tags = text === null ? undefined : entityTags(text.trim());
      if (text === null || tags !== undefined || !isChange) return tags;
      throw badHeader(name, 'must be * or a list of ETags, as in "…", "…"');
    });
    return match === undefined && noneMatch === undefined ? undefined : new Conditions(match, noneMatch);
  }

  /** @param version the current version, or undefined if the key has no value */
  admits(version: string | undefined): boolean {
    return this.matches(version) && !this.isKnown(version);
  }

  /** Whether `If-Match` holds. A weak tag never matches, because it may identify several values. */
  matches(version: string | undefined): boolean {
    const { match } = this;
    if (match === undefined) return true;
    return version !== undefined && (match === "*" || match.some(({ tag, isWeak }) => !isWeak && tag === version));
  }

  /** Whether `If-Match` lists this version as a weak tag. */
  isWeakened(version: string | undefined): boolean {
    const { match } = this;
    return match !== undefined && match !== "*" && match.some(({ tag, isWeak }) => isWeak && tag === version);
  }

  /** Whether `If-None-Match` lists this version. Weak tags count. */
  isKnown(version: string | undefined): boolean {
    const { noneMatch } = this;
    if (noneMatch === undefined || version === undefined) return false;
    return noneMatch === "*" || noneMatch.some(({ tag }) => tag === version);
  }

  /** The best guess at the current version, as an `if_version` value. */
  get likely(): string {
    if (this.match === undefined) return "none";
    const named = this.match === "*" ? [] : this.match.map(({ tag }) => tag);
    return named.find((tag) => versionPattern.test(tag) && this.admits(tag)) ?? NO_VERSION;
  }
}

/**
 * Makes a write honour its conditional headers. The cache compares one version at a time, so a write is retried with
 * the current version if the headers allow that version.
 */
async function runUnderConditions(
  run: Run,
  operation: Operation,
  input: unknown,
  context: RunContext,
): Promise<unknown> {
  const conditions = context.request && Conditions.of(context.request.headers, true);
  let attempt = input;
  for (let tries = 1; ; tries++) {
    try {
      return await run(operation, attempt, context);
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== "version_mismatch" || tries === MAX_TRIES) throw error;
      const version = (error.details?.["version"] ?? undefined) as string | undefined;
      if (conditions?.admits(version) !== true)
        throw conditions?.isWeakened(version) === true ? weakTag(version) : error;
      attempt = { ...(input as object), if_version: version ?? "none" };
    }
  }
}

/** Evaluates the conditional headers of a read. @returns whether the client's copy is current */
export function isNotModified(headers: Headers, version: string): boolean {
  const conditions = Conditions.of(headers, false);
  if (conditions?.matches(version) === false) throw new ApiError("version_mismatch", { details: { version } });
  return conditions?.isKnown(version) === true;
}

function readConditions(input: RawInput, headers: Headers): void {
  const conditions = Conditions.of(headers, true);
  if (conditions !== undefined) add(input, "if_version", conditions.likely);
}

/**
 * Also takes `Cache-Control: max-age` as the value's TTL. Other directives, and the `max-age=0` that browsers send,
 * apply only to the request (RFC 9111 §5.2.1).
 */
function readWriteHeaders(input: RawInput, headers: Headers): void {
  readConditions(input, headers);
  const directives = cacheDirectives(headers.get("cache-control") ?? "");
  if (!directives.has("max-age")) return;
  const seconds = deltaSeconds(directives.get("max-age"));
  if (seconds === undefined) throw badHeader("Cache-Control", "max-age must be whole seconds, as in max-age=60");
  if (seconds > 0) add(input, "ttl", Math.min(seconds, limits.maxCacheTtlMs / 1000));
}

/** @returns undefined if the text is neither `*` nor a list of ETags */
function entityTags(text: string): Tags | undefined {
  if (text === "*") return "*";
  const tags: { tag: string; isWeak: boolean }[] = [];
  const item = /\s*(?:(W\/)?"([^"]*)"\s*)?(?:,|$)/y;
  while (item.lastIndex < text.length) {
    const [whole, weak, tag] = item.exec(text) ?? [];
    if (whole === undefined) return undefined;
    if (tag !== undefined) tags.push({ tag, isWeak: weak !== undefined });
  }
  return tags.length === 0 ? undefined : tags;
}

function weakTag(version: string | undefined): ApiError {
  const message =
    "If-Match: the ETag is current but weak, and a weak ETag never matches. A proxy that compresses replies adds W/. Send the ETag without W/.";
  return new ApiError("version_mismatch", { message, details: { version } });
}
