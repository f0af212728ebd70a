import { ApiError } from "../../../../api/errors.ts";
import { shownName } from "../../../../api/names.ts";
import type { Subsystem } from "../../../../api/operation.ts";
import type { AccessRole } from "../../../../core/control/roles.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";

// Each denial has a `DenialReason` in `details.reason`. No message quotes a token or reveals whether a name exists.

const UNAUTHORIZED = {
  missing: "This request needs a token: send `Authorization: Bearer TOKEN`, or set MUFAKAT_TOKEN.",
  malformed: "The token is malformed: copy all 81 characters, starting with mfk_.",
};
const BOOTSTRAP = "`mufakat token bootstrap`, since no admin token is left";

function newToken(hasAdmin: boolean): string {
  return `get a new one with ${hasAdmin ? "`mufakat token create`" : BOOTSTRAP}`;
}

export function badToken(reason: keyof typeof UNAUTHORIZED): ApiError {
  return new ApiError("unauthorized", { message: UNAUTHORIZED[reason], details: { reason } });
}

export function badSignature(message: string): ApiError {
  return new ApiError("unauthorized", { message, details: { reason: "signature" } });
}

export function unknownToken(hasAdmin: boolean): ApiError {
  const message = `The token is revoked or belongs to another cluster: ${newToken(hasAdmin)}.`;
  return new ApiError("unauthorized", { message, details: { reason: "unknown" } });
}

export function expired({ expiresAtMs }: AccessToken, wallMs: number, hasAdmin: boolean): ApiError {
  const [end, now] = [expiresAtMs, wallMs].map((timeMs) => new Date(timeMs).toISOString());
  const message = `The token expired at ${end}, and this node's clock shows ${now}: ${newToken(hasAdmin)}, or correct the nodes' clocks.`;
  return new ApiError("unauthorized", { message, details: { reason: "expired" } });
}

/** @param forBackups whether the role `backup` suffices too */
export function lacksRole(what: string, role: AccessRole, hasAdmin: boolean = true, forBackups?: true): ApiError {
  const roles = forBackups === true ? `backup or ${role}` : role;
  const message = `${what} needs a token with the role ${roles}${hasAdmin ? "" : `: get one with ${BOOTSTRAP}`}.`;
  return new ApiError("forbidden", { message, details: { reason: "role", role } });
}

export function lacksGrant(operation: string, subsystem: Subsystem, name?: string): ApiError {
  const grant = name === undefined ? subsystem : `${subsystem}:${name}`;
  const message = `${operation} needs a token with a grant for ${shownName(grant)}.`;
  return new ApiError("forbidden", { message, details: { reason: "grant", grant } });
}

export function restricted(operation: string): ApiError {
  const message = `${operation} concerns the whole cluster, so it needs a token that was created without --allow.`;
  return new ApiError("forbidden", { message, details: { reason: "grant" } });
}

/** Clients retry this error on another node. */
export function unverified(why: string = "it has no contact with a leader: try another node"): ApiError {
  const message = `This node cannot verify the token, because ${why}. The request had no effect.`;
  return new ApiError("no_leader", { message, details: { reason: "unverified" } });
}
