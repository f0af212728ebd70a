import { hash } from "node:crypto";
import { badField } from "../../../../api/errors.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { utf8Length } from "../../../../core/kernel/utf8.ts";
import { unverified } from "./refusals.ts";
import type { Rights } from "../handlers/rights.ts";
import type { TokenStore } from "./token-store.ts";

/*
 * Clients choose owners, idempotency keys, request ids and subscriptions freely. These functions move them into a
 * namespace of the token, so that one service cannot use those of another. No namespace depends on the token's id,
 * because a service keeps its holds and its retries when it replaces its token.
 */

const OWNER = "owner:";

/**
 * The input fields that are namespaced by token, or that name what an owner holds. Each operation has only a few of
 * these fields.
 */
export interface Fields {
  readonly owner?: string;
  readonly session?: string;
  readonly request_id?: { readonly client: number };
  readonly subscription?: number;
  readonly lock_name?: string;
  readonly locks?: readonly { readonly name: string }[];
  readonly semaphore?: string;
}

export function ownInput(rights: Rights, input: Fields): Fields {
  const { request_id: id, subscription } = input;
  if (id !== undefined) return { ...input, request_id: { ...id, client: ownNumber(rights, id.client) } };
  if (subscription !== undefined) return { ...input, subscription: ownNumber(rights, subscription) };
  const owner = ownerOf(input);
  if (owner === undefined || rights.hasRole("operator")) return input;
  const name = ownName(rights, owner);
  if (utf8Length(name) > limits.maxOwnerBytes) {
    throw badField(
      "owner",
      `must be at most ${limits.maxOwnerBytes} bytes, including the prefix ${rights.token.label}/`,
    );
  }
  return input.owner === undefined ? { ...input, session: OWNER + name } : { ...input, owner: name };
}

/** Prefixes the owner with the token's label, unless the client has sent the prefixed name that replies show. */
function ownName({ token }: Rights, owner: string): string {
  const prefix = `${token.label}/`;
  return owner.startsWith(prefix) ? owner : prefix + owner;
}

/**
 * Whether a request to the control group continues a hold, a wait or a retry that began without a token, and so must
 * stay outside the token's namespace. Only a node that also serves requests without a token may allow that.
 *
 * @throws {ApiError} if the node cannot catch up with a leader
 */
export async function predatesToken(
  store: TokenStore,
  rights: Rights,
  input: Fields,
  key: string | undefined,
): Promise<boolean> {
  const { machine } = store;
  const isRetry = (): boolean => key !== undefined && machine.hasKey(key);
  const owner = ownerOf(input);
  if (owner === undefined || rights.hasRole("operator")) return isRetry();
  const locks = input.lock_name === undefined ? (input.locks?.map(({ name }) => name) ?? []) : [input.lock_name];
  const target = { locks, semaphore: input.semaphore };
  if (machine.locks.isClaimedBy(ownName(rights, owner), target)) return false;
  // Another node may have granted the hold a moment ago.
  if (!(await store.verify())) throw unverified(store.fault);
  if (owner.includes("/") && machine.access.table.tokens.some(({ label }) => owner.startsWith(`${label}/`)))
    return isRetry();
  return isRetry() || machine.locks.isClaimedBy(owner, target);
}

/** The owner that a request names, either in `owner` or as a `session` of the form `owner:NAME`. */
export function ownerOf({ owner, session }: Fields): string | undefined {
  return owner ?? (session?.startsWith(OWNER) === true ? session.slice(OWNER.length) : undefined);
}

export function ownKey({ identity }: Rights, key: string): string {
  return hash("sha256", identity + key, "base64url");
}

/** @returns an integer in 1…2⁵² */
function ownNumber({ identity }: Rights, id: number): number {
  return Number.parseInt(hash("sha256", identity + id, "hex").slice(0, 13), 16) + 1;
}
