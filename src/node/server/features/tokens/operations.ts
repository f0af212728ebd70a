import { ApiError, badField } from "../../../../api/errors.ts";
import { createToken, listTokens, revokeToken } from "../../../../api/tokens.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";
import type { TokenStore } from "../../plumbing/access/token-store.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";

/** @param tokens undefined if the node does not check tokens */
export function tokenOperations(register: Register, tokens: TokenStore | undefined): void {
  // Refuse all token operations while tokens are off. Otherwise any client could create an admin token, and still have
  // it after the cluster has been secured.
  const store = (): TokenStore => {
    if (tokens !== undefined) return tokens;
    const message = "Tokens are off on this node: start it with --tokens accept or --tokens require.";
    throw new ApiError("forbidden", { message });
  };

  register(createToken, async ({ role, label, allow = [], expires: lifeMs, rate = 0 }, { idempotencyKey }) => {
    if (idempotencyKey !== undefined) throw badField("Idempotency-Key", "is not supported: a token is shown only once");
    const { text, token } = await store().create({ role, label, allow, rate, lifeMs });
    return { token: text, ...tokenOutput(token) };
  });

  register(listTokens, async () => {
    const all = await store().list();
    return { tokens: all.map((token) => ({ ...tokenOutput(token), expired: store().isExpired(token) })) };
  });

  register(revokeToken, async ({ id }) => ({ status: "revoked" as const, id, unconfirmed: await store().revoke(id) }));
}

function tokenOutput({ id, label, role, allow, rate, createdAtMs, expiresAtMs }: AccessToken) {
  return {
    id,
    label,
    role,
    allow: allow.length === 0 ? null : allow,
    rate: rate === 0 ? null : rate,
    created_at_ms: createdAtMs,
    expires_at_ms: expiresAtMs === 0 ? null : expiresAtMs,
  };
}
