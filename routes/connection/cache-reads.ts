import { printJsonText } from "../../src/api/json-text.ts";
import type { CacheApi } from "../../src/server/cache/cache-api.ts";
import { entryOutput } from "../../src/server/cache/operations.ts";
import type { Run, RunContext } from "../../src/server/dispatch/handler.ts";
import { readyReply, rememberReply } from "../http/cache/entry-reply.ts";
import type { CallEndpoint } from "./call.ts";

/**
 * Takes the place of the handler of `cache.read`. It answers a local hit without a promise, and with the printed reply
 * that HTTP uses too.
 */
export function cacheReads(cache: CacheApi): Pick<CallEndpoint, "handler" | "print"> {
  const read = (_: unknown, { key }: { readonly key: string }, context: RunContext): unknown => {
    const ready = readyReply(cache, key);
    if (ready !== undefined) return ready.text;
    const hit = cache.peek(key);
    if (hit === undefined) return cache.read(key, context.signal).then((found) => entryOutput(key, found));
    return rememberReply(cache, key, hit)?.text ?? entryOutput(key, hit);
  };
  return {
    // The cast is safe: the dispatcher takes an output as well as a promise of one, and only `print` reads it.
    handler: read as Run,
    print: (output) => (typeof output === "string" ? output : printJsonText(output)),
  };
}
