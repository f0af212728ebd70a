/**
 * Lists the fields of `earlier` that `now` lacks or has with another type. Null and empty lists match any type. A map by
 * node, such as that of suspected validators, may have other nodes in each run.
 */
export function brokenFields(earlier: unknown, now: unknown, path: string): string[] {
  if (now === undefined) return [path];
  if (earlier === null || now === null) return [];
  if (typeof earlier !== typeof now || Array.isArray(earlier) !== Array.isArray(now)) return [path];
  if (typeof earlier !== "object") return [];
  if (Array.isArray(earlier)) return brokenFields(earlier[0] ?? null, (now as unknown[])[0] ?? null, `${path}[0]`);
  const fields = Object.entries(earlier).filter(([name]) => !/^node\d+$/.test(name));
  return fields.flatMap(([name, value]) =>
    brokenFields(value, (now as Record<string, unknown>)[name], `${path}.${name}`),
  );
}
