/** What a store's transactions tell the worker or webhook whose message they ack (rule S3). */
import { MufakatError } from "../errors.ts";

export interface TransactionalAck {
  /** A transaction has acked the message, so the cluster removes it however the delivery ends. */
  isHandled: boolean;
  /** The commit of such a transaction, while it is under way. */
  commit?: Promise<unknown> | undefined;
  /** The error of such a transaction that found the delivery ended. */
  staleCommit?: MufakatError | undefined;
  /** The transactions that have been given the ack. */
  transactions?: { readonly hasUnsentWork: boolean }[] | undefined;
}

/** For the jobs and the requests of webhooks. A worker's job refers to its delivery instead. */
export const pushedAcks = new WeakMap<object, TransactionalAck>();

/** Call it when the handler has returned. @returns an error if acking the message would lose a transaction's work */
export function forgottenCommit({ isHandled, transactions }: TransactionalAck): MufakatError | undefined {
  if (isHandled || transactions?.some(({ hasUnsentWork }) => hasUnsentWork) !== true) return undefined;
  const message = "The handler has put its message into a transaction, but returned without awaiting commit().";
  return new MufakatError("bad_request", message);
}
