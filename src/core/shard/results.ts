import { hashText } from "../kernel/hash-table.ts";
import { type Field, storedForm } from "../machine/fields.ts";
import { decode, encode, union, variant, type VariantValue } from "../machine/variants.ts";
import { counted, done, ERROR_CODES, refused } from "../tenant/results.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import type { OwnShardCommand } from "./commands.ts";
import type { ShardState } from "./state.ts";
import { ownersOf, tenants, type TenantValue } from "./tenants.ts";

// The results of a shard's commands. They are sent to nodes without a replica of the shard, kept in snapshots for
// retries (rule Q1), and hashed.

const common = [
  refused,
  variant({ type: "registered", code: 1, fields: {} }),
  variant({ type: "cancelled", code: 5, fields: {} }),
  done,
  counted,
] as const;

/** The result of a command. Errors are values, and each means that the command had no effect (rule Q2). */
export type ShardResult = VariantValue<(typeof common)[number]> | TenantValue<"results">;
/** A result as an idempotency key or a request id remembers it: see `Tenant.shorten`. */
export type KeptReply = ShardResult | TenantValue<"keptResults">;

const variants = [...common, ...tenants.flatMap(({ results }) => results)];
const { variantOf, ...anyResult } = union(variants);
const results = anyResult as Field<ShardResult>;
const keptReplies = union([...variants, ...tenants.flatMap(({ keptResults }) => keptResults)]) as Field<KeptReply>;
const owners = ownersOf("results", "keptResults");

export const { write: writeResult, read: readResult } = storedForm(results);
export const { write: writeKeptReply, read: readKeptReply } = storedForm(keptReplies);

export function encodeResult(result: ShardResult): Uint8Array {
  return encode(results, result);
}

/** Bodies are views into `bytes`. @throws {DecodeError} for anything that {@link encodeResult} does not write */
export function decodeResult(bytes: Uint8Array): ShardResult {
  return decode(results, bytes);
}

/** Whether a retry with the same key or request id gets this result, instead of running again. */
export function isKept({ type }: ShardResult): boolean {
  return type !== "error" && type !== "jobsUnchanged";
}

export function shorten(state: ShardState, command: OwnShardCommand, result: ShardResult): KeptReply {
  if (!state.shortensReplies) return result;
  return (owners.get(result.type)?.shorten?.(command, result) ?? result) as KeptReply;
}

/** @param command the retry's */
export function rebuild(state: ShardState, command: OwnShardCommand, kept: KeptReply): ShardResult {
  return (owners.get(kept.type)?.rebuild?.(state, command, kept) ?? kept) as ShardResult;
}

export function keptBytes(kept: KeptReply): number {
  return encode(keptReplies, kept).length;
}

export function weightOf(kept: KeptReply): number {
  return owners.get(kept.type)?.weightOf?.(kept) ?? 1;
}

/** Adds an outcome to the state hash, because replicas must also agree on their replies (rule R8). */
export function noteResult(
  notes: Transitions,
  ingress: number,
  sequence: number,
  result: ShardResult | undefined,
): void {
  if (result === undefined) return notes.note(changes.result, ingress, sequence);
  const code = result.type === "error" ? 32 + ERROR_CODES.indexOf(result.code) : variantOf(result).code;
  notes.note(changes.result, ingress, sequence, code);
  if (result.type === "counted") notes.note(changes.result, result.count);
  else if (result.type !== "error") owners.get(result.type)?.noteResult(notes, result);
  else if (result.code === "limit") notes.note(changes.result, hashText(result.limit));
}
