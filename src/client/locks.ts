import type { Caller } from "./caller.ts";

export interface LockMethods {}

export function lockMethods(_caller: Caller): LockMethods {
  return {};
}
