/**
 * The connection's own handlers for cache reads. Unlike the handler of `cache.read`, they answer a local hit without a
 * promise, and reuse the reply that was already serialized for HTTP.
 */
import { ApiError } from "../../src/api/errors.ts";
import type { CacheApi } from "../../src/node/server/features/cache/cache-api.ts";
import { entryOutput, shownValue } from "../../src/node/server/features/cache/operations.ts";
import type { Run, RunContext } from "../../src/node/server/plumbing/handlers/handler.ts";
import { type CacheHit, ReadyReply, readyReply, rememberReply } from "../http/cache/entry-reply.ts";
import { type CallEndpoint, printPayload } from "./call.ts";

type Reads = Pick<CallEndpoint, "handler" | "print" | "takesKeyAlone">;

export function entryReads(cache: CacheApi): Reads {
  return {
    handler: createReadHandler(cache, entryOutput, async (key, { signal }) =>
      entryOutput(key, await cache.read(key, signal)),
    ),
    print: (output, isBinary) => (output instanceof ReadyReply ? output.text : printPayload(output, isBinary)),
  };
}

/** The short form `cache.value`: the input is the key, and the output has only the value, or nothing after a miss. */
export function valueReads(cache: CacheApi): Reads {
  const fetch = async (key: string, { signal }: RunContext): Promise<object> => {
    const found = await cache.explained(cache.backend.read(key, { signal }));
    if (found === "unreachable") throw new ApiError(found, { details: { key } });
    return typeof found === "string" ? {} : shownValue(found.value);
  };
  return {
    takesKeyAlone: true,
    handler: createReadHandler(cache, (_, hit) => shownValue(hit.value), fetch),
    print: (output, isBinary) =>
      output instanceof ReadyReply ? `{"data":${output.data}}` : printPayload(output, isBinary),
  };
}

function createReadHandler(
  cache: CacheApi,
  show: (key: string, hit: CacheHit) => object,
  fetch: (key: string, context: RunContext) => Promise<object>,
): Run {
  const read = (_: unknown, { key }: { readonly key: string }, context: RunContext): object => {
    const ready = readyReply(cache, key);
    if (ready !== undefined) return ready;
    const hit = cache.peek(key);
    return hit === undefined ? fetch(key, context) : (rememberReply(cache, key, hit) ?? show(key, hit));
  };
  // The cast is safe: the dispatcher accepts a plain output as well as a promise, and only `print` reads the output.
  return read as Run;
}
