import type { Caller } from "./caller.ts";

export interface LedgerMethods {}

export function ledgerMethods(_caller: Caller): LedgerMethods {
  return {};
}
