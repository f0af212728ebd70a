import { hash } from "node:crypto";
import { badField } from "../../api/errors.ts";
import { limits } from "../../kernel/limits.ts";
import { utf8Length } from "../../kernel/utf8.ts";
import type { Fields } from "./policy.ts";
import type { Rights } from "./rights.ts";

/*
 * Clients choose owners, idempotency keys, request ids and subscriptions freely. These functions move them into a
 * namespace of the token, so that one service cannot use those of another. No namespace depends on the token's id,
 * because a service keeps its holds and its retries when it replaces its token.
 */

const OWNER = "owner:";

export function ownInput(rights: Rights, input: Fields): Fields {
  const { request_id: id, subscription } = input;
  if (id !== undefined) return { ...input, request_id: { ...id, client: ownNumber(rights, id.client) } };
  if (subscription !== undefined) return { ...input, subscription: ownNumber(rights, subscription) };
  const owner = ownerOf(input);
  if (owner === undefined || rights.hasRole("operator")) return input;
  // Replies show the full name, so a client may send that too.
  const prefix = `${rights.token.label}/`;
  const name = owner.startsWith(prefix) ? owner : prefix + owner;
  if (utf8Length(name) > limits.maxOwnerBytes) {
    throw badField("owner", `must be at most ${limits.maxOwnerBytes} bytes, including the prefix ${prefix}`);
  }
  return input.owner === undefined ? { ...input, session: OWNER + name } : { ...input, owner: name };
}

/** The owner that a request names, directly or as the `session` of its grant. */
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
