import { hash, randomBytes } from "node:crypto";
import type { AccessToken } from "../../../../core/control/access/table.ts";

/** `mfk_`, a public id of 48 bits, and a secret of 256 bits. The prefix lets secret scanners find a leaked token. */
const TOKEN = /^mfk_[0-9a-f]{12}_[0-9a-f]{64}$/;

/** What the cluster stores of a token. */
export interface HashedToken {
  readonly id: string;
  /** The SHA-256 of the whole token, in hex. */
  readonly hash: string;
}

export function generateToken(): HashedToken & { readonly text: string } {
  const id = randomBytes(6).toString("hex");
  const text = `mfk_${id}_${randomBytes(32).toString("hex")}`;
  return { id, text, hash: hashToken(text) };
}

/** A random secret of this length needs neither a salt nor a slow hash. */
export function hashToken(text: string): string {
  return hash("sha256", text, "hex");
}

export function isWellFormed(text: string): boolean {
  return TOKEN.test(text);
}

/** Builds the record of an admin token that comes from an access file, a restore or a recovery. */
export function adminToken({ id, hash }: HashedToken, wallMs: number): AccessToken {
  return {
    id,
    hash,
    label: "admin",
    role: "admin",
    allow: [],
    rate: 0,
    createdAtMs: Math.floor(wallMs),
    expiresAtMs: 0,
  };
}

/** The headers with which a node passes its client's token on to another node. */
export function bearerHeaders(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}
