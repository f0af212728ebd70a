/**
 * What the signed-in token may do. The node enforces the rights. The page checks them too, so that it sends no request
 * whose refusal would be written to the audit log.
 */
import { isGranted } from "../../api/text/grants.ts";
import type { Subsystem } from "../../troubles/trouble.ts";
import { visible } from "../format.ts";
import type { Role } from "./items/source.ts";
import type { View } from "./live.ts";

export { isGranted, type Subsystem };

const ROLES: readonly Role[] = ["reader", "writer", "operator", "admin"];

export function hasRole(token: View["token"], role: Role): boolean {
  return token === null || ROLES.indexOf(token.role) >= ROLES.indexOf(role);
}

/** Names the grant that a page lacks. @returns undefined if the token has it */
export function whyNotGranted(token: View["token"], subsystem: Subsystem, name?: string): string | undefined {
  if (isGranted(token, subsystem, name)) return undefined;
  return `This page needs a token with the grant ${subsystem}:${visible(name ?? "NAME")}.`;
}
