/**
 * The bank's names, and what each transfer does. The checks derive every expected key and effect from this.
 *
 * Transfers are numbered from 1. One transaction *orders* some: it raises the key `ordered`, and publishes their numbers to
 * the store's own queue. A *teller* is a worker that applies each in one transaction, which also raises the key `applied:N`.
 */
import { Prng } from "../../../../src/core/kernel/prng.ts";
import type { BooksRecord } from "../../history.ts";

/** The store and its queue. */
export const BANK = "bank";
/** These targets are in other shards than the store. The topic's events reach the queue of the same name. */
export const RECEIPTS = "bank-receipts";
export const EVENTS = "bank-events";
export const STATEMENTS = "bank-statements";

export const ORDERED = "ordered";
export const ACCOUNT = "account:";
export const APPLIED = "applied:";
export const ACCOUNTS = Array.from({ length: 100 }, (_, index) => `${ACCOUNT}${index}`);
export const OPENING_BALANCE = 1_000;
export const TOTAL = ACCOUNTS.length * OPENING_BALANCE;

export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
  readonly effects: readonly (keyof BooksRecord["effects"])[];
}

export function transferOf(number: number): Transfer {
  const prng = new Prng(number);
  const from = prng.int(ACCOUNTS.length);
  const to = (from + 1 + prng.int(ACCOUNTS.length - 1)) % ACCOUNTS.length;
  const effects = number % 10 === 0 ? (["receipt", "event", "job"] as const) : (["receipt"] as const);
  return { from: ACCOUNTS[from]!, to: ACCOUNTS[to]!, amount: 1 + prng.int(100), effects };
}

/** The sum of the accounts. It is 0 if one is missing, because that of the others could be right by chance. */
export function totalOf(balances: readonly (number | undefined)[]): number {
  return balances.includes(undefined) ? 0 : balances.reduce((sum: number, each) => sum + each!, 0);
}
