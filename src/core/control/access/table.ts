import { unreachable } from "../../kernel/assert.ts";
import { limits } from "../../kernel/limits.ts";
import type { AccessRole } from "../roles.ts";

/** What the cluster stores of a bearer token. */
export interface AccessToken {
  readonly id: string;
  /** The SHA-256 of the token, in hex. */
  readonly hash: string;
  readonly label: string;
  readonly role: AccessRole;
  /** Grants such as `locks:billing.*`. A token without grants is unrestricted. */
  readonly allow: readonly string[];
  /** Requests per second on each node, or 0 for no limit. */
  readonly rate: number;
  /** Wall times. The state machine only stores them. 0 means that the token never expires. */
  readonly createdAtMs: number;
  readonly expiresAtMs: number;
}

/** The replicated bearer tokens. Changes are rare, so each makes a new table, and readers compare by identity. */
export interface AccessTable {
  /** Counts the changes to `tokens`. It is 0 in a cluster that has never had a token. */
  readonly revision: number;
  /** Oldest first. */
  readonly tokens: readonly AccessToken[];
  /** The ids of all tokens ever taken from an access file. Without them, a restart would bring a revoked token back. */
  readonly adopted: readonly string[];
  /** For each node, the newest revision of this table that the node has reported it enforces. */
  readonly confirmed: readonly (readonly [node: string, revision: number])[];
  /**
   * The wall time at which a restore or recovery last voided all tokens. Without this time, the new cluster would
   * import a token from an access file although the old cluster had imported and revoked it after the backup.
   */
  readonly voidedAtMs?: number;
}

export type AccessChange =
  | { readonly kind: "create" | "adopt"; readonly token: AccessToken }
  | { readonly kind: "revoke"; readonly id: string }
  | { readonly kind: "confirm"; readonly revision: number };

/**
 * @param node the node that submitted the change
 * @returns the same table if nothing changes, or the name of the limit that refuses the change
 */
export function accessAfter(
  table: AccessTable,
  change: AccessChange,
  node: string,
): AccessTable | "maxAccessTokens" | "maxAdoptedTokens" {
  const { tokens, adopted } = table;
  const revision = table.revision + 1;
  switch (change.kind) {
    case "create":
      if (hasToken(table, change.token.id)) return table;
      if (tokens.length >= limits.maxAccessTokens) return "maxAccessTokens";
      return { ...table, revision, tokens: [...tokens, change.token] };
    case "adopt":
      if (hasSeen(table, change.token.id) || isVoided(table, change.token)) return table;
      // `maxAccessTokens` does not apply to a token from an access file, because that token may be the only way to
      // revoke the others.
      if (adopted.length >= limits.maxAdoptedTokens) return "maxAdoptedTokens";
      return { ...table, revision, tokens: [...tokens, change.token], adopted: [...adopted, change.token.id] };
    case "revoke":
      if (!hasToken(table, change.id)) return table;
      return { ...table, revision, tokens: tokens.filter(({ id }) => id !== change.id) };
    case "confirm":
      if (change.revision <= confirmedBy(table, node) || change.revision > table.revision) return table;
      return { ...table, confirmed: [...table.confirmed.filter(([other]) => other !== node), [node, change.revision]] };
    default:
      return unreachable(change);
  }
}

export function confirmedBy({ confirmed }: AccessTable, node: string): number {
  return confirmed.find(([other]) => other === node)?.[1] ?? 0;
}

/** Whether the token of an access file is stored, or once was. */
export function hasSeen(table: AccessTable, id: string): boolean {
  return table.adopted.includes(id) || hasToken(table, id);
}

export function isVoided({ voidedAtMs = 0 }: AccessTable, { createdAtMs }: AccessToken): boolean {
  return createdAtMs < voidedAtMs;
}

function hasToken({ tokens }: AccessTable, id: string): boolean {
  return tokens.some((token) => token.id === id);
}
