import type { Caller } from "./caller.ts";

export interface CacheMethods {}

export function cacheMethods(_caller: Caller): CacheMethods {
  return {};
}
