import { listMembers } from "../../src/api/text/cache-control.ts";

/** The name of a preference is case-insensitive, and its value is not. Parameters follow a semicolon. */
const RETURN = /^return\s*(?:=\s*("?)(\w+)\1\s*)?(?:;|$)/i;

/** Whether a request has `Prefer: return=minimal`. Of several `return` preferences, the first counts (RFC 7240 §2). */
export function prefersMinimal({ headers }: Request): boolean {
  const field = headers.get("prefer");
  if (field === null) return false;
  for (const preference of listMembers(field)) {
    const found = RETURN.exec(preference);
    if (found !== null) return found[2] === "minimal";
  }
  return false;
}
