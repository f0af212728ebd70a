import { mostSimilarName } from "../../api/text/spelling.ts";
import { limits } from "./api/limits.ts";
import { isPromise, keepAsGiven, type Reader, readForHandle, readNumber, readSignal, wrongValue } from "./values.ts";
import { warnOnce } from "./warnings.ts";

/** Has a reader for every member of an interface of options. A table that lacks one does not compile. */
export type OptionReaders<Options> = Readonly<Record<keyof Options, Reader>>;

/** The readers of `RequestOptions`. */
export const requestOptions = { signal: readSignal, timeoutMs: readNumber } as const;

/**
 * Returns a copy of the options, with the types that their interface declares. The caller may reuse its object at once.
 * `null` counts as absent, and an unknown option gets one warning. Only public methods call `readOptions`. An inner
 * function would warn of the options that its caller passes on.
 *
 * @throws {MufakatError} `bad_request`
 */
export function readOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
): Options {
  if (given === undefined || given === null) return {} as Options;
  if (isPromise(given)) throw wrongValue(`The options of ${method}`, "an object", given);
  if (typeof given !== "object") {
    warnOnce(`${method} takes its options as an object, not a ${typeof given}.`);
    return given;
  }
  given = withOwnMembers(given, known);
  const options = { ...given };
  for (const name in given) {
    if (!Object.hasOwn(known, name)) {
      if (Object.hasOwn(given, name)) warnOfUnknown(method, name, Object.keys(known));
      continue;
    }
    const value = given[name];
    const read = known[name];
    if (value === undefined || read === keepAsGiven) continue;
    options[name] = (value === null ? undefined : read(value, name)) as typeof value;
  }
  return options;
}

/**
 * Warns if a method that only makes a handle gets options. `names.map(cluster.queue)` passes an index and a list, which
 * cause no warning.
 */
export function warnOfOptions(method: string, given: unknown): void {
  if (typeof given !== "object" || given === null || Symbol.iterator in given) return;
  warnOnce(`${method} takes no options, and ignores them. Pass them to a method of the handle that it returns.`);
}

/**
 * Reads an iterator's options when it is created. An invalid option fails the first `next()`, like every other error.
 */
export function readIteratorOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
): () => Options {
  return readForHandle(() => readOptions(method, given, known), given, method);
}

/**
 * Returns an object in which every known member of `given` is an own, enumerable property. Otherwise a later spread
 * would lose a class's getters, inherited members and the members of a proxy. Most objects need no change, and are not
 * copied.
 */
export function withOwnMembers<Given extends object>(given: Given, known: object): Given {
  // A Map or URLSearchParams has entries in place of members.
  if (Symbol.iterator in given && "get" in given)
    return Object.fromEntries(given as Iterable<[string, unknown]>) as Given;
  let copy: Record<string, unknown> | undefined;
  for (const name in known) {
    let value: unknown;
    try {
      value = given[name as keyof Given];
    } catch (error) {
      if (name in given) throw error;
      // The proxies of some configuration libraries throw for a name that they lack.
      copy ??= { ...(given as object) };
    }
    if (value === undefined || Object.prototype.propertyIsEnumerable.call(given, name)) continue;
    copy ??= { ...(given as object) };
    copy[name] = typeof value === "function" ? value.bind(given) : value;
  }
  return (copy ?? given) as Given;
}

function warnOfUnknown(method: string, name: string, known: readonly string[]): void {
  const shown = name.slice(0, limits.maxShownName);
  const meant = mostSimilarName(shown, known);
  warnOnce(`${method} ignores the unknown option ${JSON.stringify(shown)}. The nearest known one is "${meant}".`);
}
