/** The chain of validator sets, and the entry that leads from one set to the next (rule P6). */
import { limits } from "../kernel/limits.ts";
import { encodeUtf8 } from "../kernel/utf8.ts";
import type { PbftRequest } from "../pbft/types.ts";

/** Validators in the order of their replica ids. An id is meaningful only within one set. */
export interface Members {
  readonly nodes: readonly string[];
  readonly keys: readonly Uint8Array[];
}

/** What the genesis file says about the start of the ledger. */
export interface InitialValidators extends Members {
  /** The public key that must sign each change of validators. Without it, the validators never change. */
  readonly operatorKey?: Uint8Array | undefined;
  /** The last entry under the previous genesis, if there is one. */
  readonly sequenceBefore?: number | undefined;
}

export interface ValidatorSet extends Members {
  /** The genesis file's set is number 1. Every validator's signature covers this number. */
  readonly number: number;
  /** The previous set's last batch, which holds the change of validators. This set orders all later batches. */
  readonly start: number;
  /** The sequence number of the entry that created this set, or 0 for the first set. */
  readonly change: number;
  /** The time of the batch that created this set, or 0 for the first set. */
  readonly sinceMs: number;
}

/** A change of validators. It names the set that it replaces, so the change can take effect only once. */
export interface Change extends Members {
  readonly replaces: number;
}

export type ChangeRefusal = "other_set" | "used_key" | "same_set" | "too_many_sets";

export function firstSet({ nodes, keys }: Members): ValidatorSet {
  return { number: 1, nodes, keys, start: 0, change: 0, sinceMs: 0 };
}

/** Encodes a change of validators as the ledger operation that the operator signs. */
export function changeBytes({ replaces, nodes, keys }: Change): Uint8Array {
  const validators = nodes.map((node, place) => ({ node, public_key: keys[place]?.toHex() }));
  return encodeUtf8(JSON.stringify({ replaces_validator_set: replaces, validators }));
}

/** The result of a change of validators that took effect. No other entry has such a result. */
export function changeResult(set: number): Uint8Array {
  return encodeUtf8(`{"validator_set":${set}}`);
}

const CHANGE = /^\{"replaces_validator_set":([1-9]\d{0,8}),"validators":\[(.*)\]\}$/;
const MEMBER = /\{"node":"([ !#-[\]-~]{1,255})","public_key":"([0-9a-f]{64})"\}/g;
const MAX_CHANGE_BYTES = 64 + 384 * limits.maxValidators;

/** Accepts only the bytes that {@link changeBytes} writes, so that no two parsers can disagree about a change. */
export function readChange(operation: Uint8Array): Change | undefined {
  if (operation.length > MAX_CHANGE_BYTES) return undefined;
  const [, replaces, list = ""] = CHANGE.exec(String.fromCharCode(...operation)) ?? [];
  const members = [...list.matchAll(MEMBER)];
  const nodes = members.map(([, node = ""]) => node);
  const keys = members.map((member) => member[2] ?? "");
  const { length } = members;
  if (length === 0 || length > limits.maxValidators || members.map(([text]) => text).join(",") !== list)
    return undefined;
  if (new Set(nodes).size < length || new Set(keys).size < length) return undefined;
  return { replaces: Number(replaces), nodes, keys: keys.map((key) => Uint8Array.fromHex(key)) };
}

/** The change that a request contains, if its client is the operator's key. The caller verifies the signature. */
export function changeIn({ client, operation }: PbftRequest, operatorKey: Uint8Array | undefined): Change | undefined {
  if (client.type !== "signed" || operatorKey === undefined) return undefined;
  return client.publicKey.every((byte, i) => byte === operatorKey[i]) ? readChange(operation) : undefined;
}

/**
 * Why the change of validators is invalid after `sets`, or undefined if it is valid. A key can never move to another
 * node, and can never be used again once it has left the set.
 */
export function refusalOfChange(sets: readonly ValidatorSet[], change: Change): ChangeRefusal | undefined {
  const present = sets.at(-1);
  if (present?.number !== change.replaces) return "other_set";
  if (sets.length >= limits.maxValidatorSets) return "too_many_sets";
  const used = new Set(sets.flatMap(({ keys }) => keys.map((key) => key.toHex())));
  const fresh = change.nodes.filter((node) => !keepsKey(present, change, node));
  if (fresh.some((node) => used.has(keyOf(change, node)?.toHex() ?? ""))) return "used_key";
  return fresh.length === 0 && change.nodes.length === present.nodes.length ? "same_set" : undefined;
}

export function keyOf({ nodes, keys }: Members, node: string): Uint8Array | undefined {
  return keys[nodes.indexOf(node)];
}

/** Whether the node is in both sets, with the same key. */
export function keepsKey(before: Members, after: Members, node: string): boolean {
  const key = keyOf(before, node)?.toHex();
  return key !== undefined && key === keyOf(after, node)?.toHex();
}

/** The set that orders the batch. */
export function setOfBatch(sets: readonly ValidatorSet[], batch: number): ValidatorSet | undefined {
  return sets.findLast(({ start }) => start < batch);
}
