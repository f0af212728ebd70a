import { type Field, varint } from "../machine/fields.ts";
import { decode, encode, union, variant, type VariantValue } from "../machine/variants.ts";
import { largestQueues, spaceHolders } from "./space.ts";
import type { ShardState } from "./state.ts";
import { ownersOf, tenants, type TenantValue } from "./tenants.ts";

// The read-only queries of a shard, and their answers. Nodes without a replica send them over the network.

const ownQueries = [
  // The shard's feature level.
  variant({ type: "level", code: 6, fields: {} }),
  variant({ type: "largest", code: 38, fields: {} }),
] as const;
const ownAnswers = [
  variant({ type: "level", code: 4, fields: { level: varint } }),
  variant({ type: "largest", code: 42, fields: { queues: spaceHolders } }),
] as const;

export type ShardQuery = VariantValue<(typeof ownQueries)[number]> | TenantValue<"queries">;
export type ShardAnswer = VariantValue<(typeof ownAnswers)[number]> | TenantValue<"answers">;

const { variantOf, ...anyQuery } = union([...ownQueries, ...tenants.flatMap((tenant) => tenant.queries)]);
const queries = anyQuery as Field<ShardQuery>;
const answers = union([...ownAnswers, ...tenants.flatMap((tenant) => tenant.answers)]) as Field<ShardAnswer>;
const owners = ownersOf("queries");

/** The feature level that a node must support to decode the query. */
export function levelOfQuery(query: ShardQuery): number {
  return Math.max(variantOf(query).since, owners.get(query.type)?.levelOfQuery?.(query) ?? 0);
}

export function answerQuery(state: ShardState, query: ShardQuery, nowMs: number): ShardAnswer {
  if (query.type === "level") return { type: "level", level: state.featureLevel };
  if (query.type === "largest") return { type: "largest", queues: largestQueues(state) };
  return owners.get(query.type)?.answer(state, query, Math.max(nowMs, state.nowMs)) as ShardAnswer;
}

export function encodeQuery(query: ShardQuery): Uint8Array {
  return encode(queries, query);
}

/** @throws {DecodeError} */
export function decodeQuery(bytes: Uint8Array): ShardQuery {
  return decode(queries, bytes);
}

export function encodeAnswer(answer: ShardAnswer): Uint8Array {
  return encode(answers, answer);
}

/** @throws {DecodeError} */
export function decodeAnswer(bytes: Uint8Array): ShardAnswer {
  return decode(answers, bytes);
}
