// Suggests the name that a user meant, if one is close.

/**
 * Finds the closest candidate within one edit for every `lettersPerEdit` of its letters, ignoring case, `_` and `-`.
 */
export function closestSpelling(text: string, candidates: readonly string[], lettersPerEdit = 3): string | undefined {
  const plain = plainForm(text);
  const distances = candidates.map((candidate) => {
    const form = plainForm(candidate);
    const maxDistance = Math.max(1, Math.floor(form.length / lettersPerEdit));
    // Without this check, a huge text would be compared letter by letter with every candidate.
    if (plain.length - form.length > maxDistance) return Infinity;
    const distance = editDistance(plain, form);
    return distance > maxDistance ? Infinity : distance;
  });
  const smallest = Math.min(...distances);
  return smallest === Infinity ? undefined : candidates[distances.indexOf(smallest)];
}

/**
 * A stricter {@link closestSpelling}, for names that are ordinary words and so lie close to other words: `restart` is
 * not a typo of `restore`, nor `get` of `set`, nor `orders-2` of `orders-1`.
 */
export function mistypedName(text: string, names: readonly string[]): string | undefined {
  const initial = plainForm(text)[0];
  const unnumbered = (name: string): string => name.replaceAll(/\d+/g, "0");
  const plausible = names
    .filter((name) => plainForm(name).length >= 5 || plainForm(name)[0] === initial)
    .filter((name) => name === text || unnumbered(name) !== unnumbered(text));
  return closestSpelling(text, plausible, 4);
}

/** Like {@link mistypedName}, but it ignores the unit of a duration, and so finds `ttlMs` for `ttl` and `ttlSeconds`. */
export function closestOption(name: string, options: readonly string[]): string | undefined {
  const withoutUnit = (text: string): string => text.replace(/(Ms|Secs?|Seconds|_ms|_seconds)$/, "");
  const stems = options.map(withoutUnit);
  const meant = mistypedName(withoutUnit(name), stems);
  return meant === undefined ? undefined : options[stems.indexOf(meant)];
}

/** Returns ` (did you mean x?)`, or an empty string. */
export function didYouMean(text: string, candidates: readonly string[]): string {
  const meant = closestSpelling(text, candidates);
  return meant === undefined ? "" : ` (did you mean ${meant}?)`;
}

function plainForm(text: string): string {
  return text.toLowerCase().replaceAll(/[-_]/g, "");
}

/** Levenshtein distance, counting a swap of adjacent characters as one edit (optimal string alignment). */
function editDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const isSame = a[row - 1] === b[column - 1];
      const isExchanged = row > 1 && column > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1];
      const replaced = at(last, column - 1) + (isSame ? 0 : 1);
      const exchanged = isExchanged ? at(beforeLast, column - 2) + 1 : replaced;
      current.push(Math.min(at(last, column) + 1, at(current, column - 1) + 1, replaced, exchanged));
    }
    beforeLast = last;
    last = current;
  }
  return at(last, b.length);
}

function at(row: readonly number[], column: number): number {
  return row[column] ?? Number.POSITIVE_INFINITY;
}
