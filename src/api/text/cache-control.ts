/** Larger values are clamped to this (RFC 9111 §1.2.2). */
const MAX_DELTA_SECONDS = 2 ** 31;

/** A directive name with an optional argument: a token or a quoted string. */
const directive = /^([^\s="]+)(?:=(?:"((?:[^"\\]|\\.)*)"|([^\s"]+)))?$/;

/**
 * Parses a `Cache-Control` field (RFC 9111 §5.2). Names are lowercased, and the first of duplicate directives wins.
 *
 * @returns each directive's argument: undefined if it has none, empty if it is malformed
 */
export function cacheDirectives(field: string): Map<string, string | undefined> {
  const found = new Map<string, string | undefined>();
  for (const part of listMembers(field)) {
    const [, name, quoted, token] = directive.exec(part) ?? [];
    const known = (name ?? part.replace(/[\s="].*$/s, "")).toLowerCase();
    if (known === "" || found.has(known)) continue;
    found.set(known, name === undefined ? "" : (quoted?.replaceAll(/\\(.)/gs, "$1") ?? token));
  }
  return found;
}

/** Parses whole seconds, as in `max-age` and `Age`. Returns undefined if malformed. */
export function deltaSeconds(text: string | undefined): number | undefined {
  return text !== undefined && /^\d+$/.test(text) ? Math.min(Number(text), MAX_DELTA_SECONDS) : undefined;
}

/** Splits a header field at the commas outside quotes. */
export function listMembers(field: string): string[] {
  const found: string[] = [];
  let start = 0;
  let isQuoted = false;
  for (let at = 0; at <= field.length; at++) {
    const character = field[at];
    if (isQuoted && character === "\\") at++;
    else if (character === '"') isQuoted = !isQuoted;
    else if (character === undefined || (character === "," && !isQuoted)) {
      found.push(field.slice(start, at).trim());
      start = at + 1;
    }
  }
  return found;
}
