import { limits } from "./api/limits.ts";
import { warnOnce } from "./warnings.ts";

/** Names every member of an interface of options. A table that lacks one does not compile. */
export type Known<Options> = Readonly<Record<keyof Options, 1>>;

/** The names of `RequestOptions`. */
export const requestOptions = { signal: 1, timeoutMs: 1 } as const;

/**
 * Warns once about each option that a method does not know, because JavaScript has no compiler to do so. Only public
 * methods call it, so a method may pass its options on to an inner function that knows fewer.
 */
export function checkOptions<Options extends object>(
  method: string,
  options: Options | undefined,
  known: Known<NoInfer<Options>>,
): void {
  if (options === undefined || options === null) return;
  if (typeof options !== "object")
    return warnOnce(`${method} takes its options as an object, not a ${typeof options}.`);
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(known, name)) continue;
    const shown = name.slice(0, limits.maxShownName);
    const meant = nearest(shown, Object.keys(known));
    warnOnce(`${method} ignores the unknown option ${JSON.stringify(shown)}. The nearest known one is "${meant}".`);
  }
}

/** Compares pairs of adjacent letters. Unlike an edit distance, that also finds `ttlMs` for `ttl`. */
function nearest(name: string, known: readonly string[]): string | undefined {
  const pairs = Array.from(name, (_, at) => ` ${name}`.slice(at, at + 2).toLowerCase());
  const likeness = (other: string): number =>
    pairs.filter((pair) => ` ${other}`.toLowerCase().includes(pair)).length / (name.length + other.length);
  return known.toSorted((a, b) => likeness(b) - likeness(a))[0];
}
