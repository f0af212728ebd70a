import type { Caller } from "./caller.ts";

export interface QueueMethods {}

export function queueMethods(_caller: Caller): QueueMethods {
  return {};
}
