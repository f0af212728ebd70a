/** The roles of bearer tokens. Each includes those before it. The index is the stored code. */
export const ROLES = ["reader", "writer", "operator", "admin"] as const;
export type AccessRole = (typeof ROLES)[number];
