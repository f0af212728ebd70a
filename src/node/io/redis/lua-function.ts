import { createHash } from "node:crypto";

/**
 * A script that Redis runs atomically. Redis identifies it only by its hash, so releases with different script texts
 * can share one instance.
 */
export interface LuaFunction {
  readonly lua: string;
  readonly sha1: string;
}

export function luaFunction(lua: string): LuaFunction {
  return { lua, sha1: createHash("sha1").update(lua).digest("hex") };
}
