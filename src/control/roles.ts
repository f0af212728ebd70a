/** The roles of bearer tokens that include those before them. */
export const RANKED_ROLES = ["reader", "writer", "operator", "admin"] as const;
export type RankedRole = (typeof RANKED_ROLES)[number];

/** All roles. `backup` includes no other. The index is the stored code. */
export const ROLES = [...RANKED_ROLES, "backup"] as const;
export type AccessRole = (typeof ROLES)[number];
