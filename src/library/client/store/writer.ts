import type { ErrorCode } from "../../../api/errors.ts";
import { limits } from "../api/limits.ts";
import {
  type Batcher,
  type Call,
  halvesOf,
  isOpen,
  type Outbox,
  outlastCopies,
  type Part,
  requestFor,
  type Sender,
  type BatchedCallOptions,
} from "../batcher.ts";
import type { Caller } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { inClientTerms } from "../field-names.ts";
import { byteLength, type RawJson } from "../json.ts";
import type { Output } from "../operations.ts";
import { type Operation, reworded } from "./operations.ts";

type Result = Output<"stores.batch">["results"][number];
export type Written = Exclude<Result, { readonly error: unknown }>;

/** One transaction. A single write is a transaction with one operation. */
export interface Write extends Part<Operation> {
  readonly dedupeId?: string | undefined;
  /** In seconds. */
  readonly dedupeWindow?: number | undefined;
}

/** An upper bound on the bytes of the field names and numbers of a transaction, or of an operation on a key. */
export const FIELD_BYTES = 192;
/** The HTTP status that a transaction's error has in a request of its own. The other errors have 409. */
const STATUSES: Readonly<Record<string, number>> = { unknown_receipt: 404, version_mismatch: 412, limit: 429 };
const KEY_OPERATION = /^(check|set|delete|increment)$/;
/** How the node names the fields of a batch's only transaction. */
const BATCH_PATH = /\btransactions\.0\./g;

/** An upper bound on an operation's size in a request. An escaped character takes six bytes. */
export function wireBytes(operation: Operation): number {
  if ("key" in operation && operation.op !== "publish_event") {
    const valueBytes = operation.op === "set" ? byteLength((operation.value as RawJson).text) : 0;
    return FIELD_BYTES + 6 * operation.key.length + valueBytes;
  }
  const { data, ...fields } = operation as { readonly data?: RawJson };
  return FIELD_BYTES + 3 * JSON.stringify(fields).length + byteLength(data?.text ?? "");
}

/** Merges the writes and transactions of one turn into a `stores.batch`, where each commits or fails by itself. */
export class Writer implements Sender<Write> {
  readonly subject = "The write to store";
  readonly maxItems = limits.maxStoreBatchOperations;

  constructor(
    private readonly caller: Caller,
    private readonly batcher: Batcher,
  ) {}

  /** @param groups the writes with a group in common take effect in the order of the calls */
  write(store: string, write: Write, groups: readonly string[], options: BatchedCallOptions): Promise<[Written]> {
    return this.batcher.submit(this, store, [write], groups, options) as Promise<[Written]>;
  }

  async send(outbox: Outbox, given: readonly Call<Write>[]): Promise<void> {
    const { caller } = this;
    const batch = given.filter(isOpen);
    if (batch.length === 0) return;
    const writes = batch.map(({ parts }) => parts[0] as Write);
    const transactions = writes.map((write) => ({
      operations: write.items,
      dedupe_id: write.dedupeId,
      dedupe_window: write.dedupeWindow,
    }));
    const isFinal = (error: MufakatError): boolean => splitAtShortage(error, batch) !== undefined;
    const reply = await requestFor(caller, batch, "change", (options) =>
      caller.call("stores.batch", { store: outbox.name, transactions }, { ...options, isFinal }),
    );
    if (!(reply instanceof MufakatError)) return batch.forEach((call, at) => settle(call, reply.results[at] as Result));
    const parts = batch.length > 1 && concernsOnlySome(reply, writes) ? halvesOf(batch) : splitAtShortage(reply, batch);
    if (parts !== undefined) return this.sendInTurn(outbox, parts);
    for (const call of batch) call.end(withoutBatchPath(reply));
    await outlastCopies(caller, reply);
  }

  /** Stops after a part with a call that must be sent again, because a later part may have a group in common with it. */
  private async sendInTurn(outbox: Outbox, parts: readonly Call<Write>[][]): Promise<void> {
    for (const part of parts) {
      await this.send(outbox, part);
      if (part.some(isOpen)) return;
    }
  }
}

function settle(call: Call, result: Result): void {
  if ("error" in result) {
    const { code, message, details } = result.error;
    const limit = details?.["limit"];
    call.isUncertain = false;
    // The node has run no later transaction either, so the calls stay open and are sent again in their order. If the
    // first of them still has to wait, the whole request is refused, and is retried with the usual pauses.
    if (limit === "maxLanes" || limit === "maxLaneBytes") return;
    const facts = { status: STATUSES[code] ?? 409, details, retryable: limit === "spaceShortage" };
    return call.end(new MufakatError(code as ErrorCode, inClientTerms(message, details), facts));
  }
  call.results.push(result);
  call.end();
}

/** Whether the node may accept some of the writes that it has refused together. */
function concernsOnlySome({ outcome, code, message }: MufakatError, writes: readonly Write[]): boolean {
  if (outcome !== "definite") return false;
  if (code === "bad_request" || code === "too_large") return !message.startsWith("store:");
  // Effects and acks need grants of their own.
  return code === "forbidden" && writes.some(({ items }) => items.some(({ op }) => !KEY_OPERATION.test(op)));
}

/**
 * A cluster that is short of memory or disk space still takes the writes that may free some. They must not wait for
 * the others in their batch, except to keep a group's order.
 *
 * @returns those writes and the others, if the error can mean a shortage and the batch has both
 */
function splitAtShortage({ outcome, code }: MufakatError, batch: readonly Call<Write>[]): Call<Write>[][] | undefined {
  if (outcome !== "definite" || (code !== "limit" && code !== "disk_full")) return undefined;
  const held = new Set<string>();
  const parts = Map.groupBy(batch.filter(isOpen), ({ parts: [write], groups }) => {
    const passes = mayFree(write as Write) && !groups.some((group) => held.has(group));
    if (!passes) for (const group of groups) held.add(group);
    return passes;
  });
  return parts.size === 2 ? [true, false].map((passes) => parts.get(passes) ?? []) : undefined;
}

function mayFree({ items, dedupeId }: Write): boolean {
  if (items.some(({ op }) => op === "ack")) return true;
  return dedupeId === undefined && items.every(({ op }) => op === "delete" || op === "check");
}

/** The caller knows of no batch, so a field's name begins at its own transaction. */
function withoutBatchPath(error: MufakatError): MufakatError {
  const fields = error.details?.["fields"] as readonly { readonly field: string }[] | undefined;
  if (!Array.isArray(fields)) return error;
  const shorten = (text: string): string => text.replace(BATCH_PATH, "");
  return reworded(error, shorten, { fields: fields.map((each) => ({ ...each, field: shorten(each.field) })) });
}
