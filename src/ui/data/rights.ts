/**
 * What the signed-in token may do. The node enforces the rights. The page checks them too, so that it sends no request
 * whose refusal would be written to the audit log.
 */
import { visible } from "../format.ts";
import type { Role } from "./items/source.ts";
import type { View } from "./live.ts";

export type Subsystem = "jobs" | "queues" | "topics" | "stores" | "locks";

const ROLES: readonly Role[] = ["reader", "writer", "operator", "admin"];

export function hasRole(token: View["token"], role: Role): boolean {
  return token === null || ROLES.indexOf(token.role) >= ROLES.indexOf(role);
}

/** @param name the resource; if omitted, any grant in the subsystem is enough */
export function isGranted(token: View["token"], subsystem: Subsystem, name?: string): boolean {
  const covers = (grant: string): boolean => {
    if (name === undefined) return grant.startsWith(`${subsystem}:`);
    const wanted = `${subsystem}:${name}`;
    return grant.endsWith("*") ? wanted.startsWith(grant.slice(0, -1)) : wanted === grant;
  };
  return token?.allow?.some(covers) ?? true;
}

/** Names the grant that a page lacks. @returns undefined if the token has it */
export function whyNotGranted(token: View["token"], subsystem: Subsystem, name?: string): string | undefined {
  if (isGranted(token, subsystem, name)) return undefined;
  return `This page needs a token with the grant ${subsystem}:${visible(name ?? "NAME")}.`;
}
