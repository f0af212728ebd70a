import { cacheRoutes } from "../api/cache.ts";
import { MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import type { Output } from "../operations.ts";
import type { Route } from "../transport.ts";

/** The route for a write whose caller does not read `new_data`. */
export const minimalWrite: Route = { ...cacheRoutes["cache.write"], returns: undefined, isMinimal: true };

export function unlessMiss(error: MufakatError): undefined {
  if (error.code !== "absent" && error.code !== "lost") throw error;
}

export function requireJsonValue({ data, content }: Pick<Output<"cache.read">, "data" | "content">): RawJson {
  if (data !== undefined) return data;
  throw new MufakatError("bad_reply", `The value is ${content?.type}, not JSON: use cluster.call("cache.read").`);
}
