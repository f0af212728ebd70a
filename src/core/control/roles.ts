/** The ranked roles of bearer tokens, weakest first. Each has all rights of the roles before it. */
export const RANKED_ROLES = ["reader", "writer", "operator", "admin"] as const;
export type RankedRole = (typeof RANKED_ROLES)[number];

/** All roles. `backup` includes no other. The index is the stored code. */
export const ROLES = [...RANKED_ROLES, "backup"] as const;
export type AccessRole = (typeof ROLES)[number];
