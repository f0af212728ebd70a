/**
 * Whether a token, as `node.rights` shows it, has a grant. A client asks this to avoid a request that would be refused.
 *
 * @param name the resource; if omitted, any grant in the subsystem is enough
 */
export function isGranted(
  token: { readonly allow: readonly string[] | null } | null,
  subsystem: string,
  name?: string,
): boolean {
  const covers = (grant: string): boolean => {
    if (name === undefined) return grant.startsWith(`${subsystem}:`);
    const wanted = `${subsystem}:${name}`;
    return grant.endsWith("*") ? wanted.startsWith(grant.slice(0, -1)) : wanted === grant;
  };
  return token?.allow?.some(covers) ?? true;
}
