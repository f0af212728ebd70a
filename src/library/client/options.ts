import { closestOption } from "../../api/text/spelling.ts";
import { limits } from "./api/limits.ts";
import { MufakatError } from "./errors.ts";
import {
  describeValue,
  isPromise,
  keepAsGiven,
  type Reader,
  readForHandle,
  readNumber,
  readObject,
  readSignal,
  wrongValue,
} from "./values.ts";

/** Has a reader for every member of an interface of options. A table that lacks one does not compile. */
export type OptionReaders<Options> = Readonly<Record<keyof Options, Reader>>;

/** The readers of `RequestOptions`. */
export const requestOptions = { signal: readSignal, timeoutMs: readNumber } as const;

const SIGNAL_NAME = /^SIG[A-Z0-9]+$/;

/**
 * Returns a copy of the options, with the types that their interface declares. The caller may reuse its object at once.
 * An unknown option is refused unless it is `undefined`, and a known one that is `null` counts as absent. Only public
 * methods call `readOptions`. An inner function would refuse the options that its caller passes on.
 *
 * @param next the argument after the options. A method with one other parameter passes it, so that it can be the
 * callback of `map` or `forEach`, which pass an index and their collection.
 * @throws {MufakatError} `bad_request`
 */
export function readOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
  next?: unknown,
): Options {
  if (next !== undefined && next !== null) {
    if (typeof (next as Partial<unknown[]>).forEach === "function" && !isPlainObject(given)) return {} as Options;
    throw new MufakatError(
      "bad_request",
      `${method} takes no argument after its options, but got ${describeValue(next)}.`,
    );
  }
  if (given === undefined || given === null) return {} as Options;
  const members = isPlainObject(given) ? withOwnMembers(given, known) : (membersOf(method, given, known) as Options);
  const options = { ...members };
  for (const name in members) {
    const value = members[name];
    if (value === undefined) continue;
    if (!Object.hasOwn(known, name)) {
      // Some old libraries add enumerable members to `Object.prototype`.
      if (Object.hasOwn(members, name)) throw unknownOption(method, name, known);
      continue;
    }
    const read = known[name];
    if (read !== keepAsGiven) options[name] = (value === null ? undefined : read(value, name)) as typeof value;
  }
  return options;
}

/** Makes the reader of an option that is itself an object of options. */
export function nestedOptions(members: Readonly<Record<string, Reader>>): Reader {
  return (value, name) => readOptions(name, readObject(value, name), members);
}

/**
 * Reads the options of a method that ends something, such as `close`. Such a method is often a hook, and then gets a
 * signal's name, the exit code 0, an error, a test suite or a server, which must not keep it from running.
 */
export function readClosingOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
): Options {
  return readOptions(method, isHookArgument(given, known) ? undefined : given, known);
}

/**
 * Refuses options in a call that only makes a handle. A number passes, because `Array.from(names, cluster.queue)` and
 * `names.map(cluster.queue)` pass an index.
 */
export function refuseOptions(method: string, given: unknown, taker = "a method of the handle that it returns"): void {
  if (given === undefined || given === null || typeof given === "number") return;
  throw new MufakatError(
    "bad_request",
    `${method} takes no options, but got ${describeValue(given)}. Pass them to ${taker}.`,
  );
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

function isPlainObject(value: unknown): boolean {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/** Converts anything but a plain object to one. Its members are the known options, and all fields and getters. */
function membersOf(method: string, given: unknown, known: object): object {
  // `condition && options` gives the first two, and the others reach a method that listens to events.
  if (given === false || given === "" || given instanceof Event) return {};
  if (typeof given === "string" && SIGNAL_NAME.test(given)) return {};
  const type = Object.prototype.toString.call(given).slice("[object ".length, -1);
  if (!/^(Object|Module|Map|URLSearchParams|AbortController)$/.test(type) || isPromise(given)) {
    throw wrongValue(`The options of ${method}`, `an object { ${Object.keys(known).join(", ")} }`, given);
  }
  const members: Record<string, unknown> = { ...withOwnMembers(given as object, known) };
  if (Symbol.iterator in (given as object)) return members;
  for (let owner: object | null = given as object; owner !== null; owner = Object.getPrototypeOf(owner)) {
    for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      const isField = "get" in member || (member.enumerable === true && typeof member.value !== "function");
      if (isField && !(name in members) && !(name in known)) members[name] = Reflect.get(given as object, name);
    }
  }
  return members;
}

function isHookArgument(given: unknown, known: object): boolean {
  if (typeof given === "string") return !/^\d/.test(given);
  if (typeof given !== "object" || given === null) return given === 0 || typeof given === "function";
  if (isPromise(given) || Object.keys(known).some((name) => name in given)) return false;
  // Jest runs a test in another realm, whose plain objects have another prototype.
  const isInstance = Object.getPrototypeOf(Object.getPrototypeOf(given) ?? given) !== null;
  return isInstance || Object.values(given).some((value) => typeof value === "function" || Array.isArray(value));
}

function unknownOption(method: string, name: string, known: object): MufakatError {
  const shown = name.slice(0, limits.maxShownName);
  const names = Object.keys(known);
  const meant = closestOption(shown, names);
  const advice = meant === undefined ? `. It has ${names.join(", ") || "none"}.` : ` (did you mean ${meant}?).`;
  return new MufakatError("bad_request", `${method} has no option ${JSON.stringify(shown)}${advice}`);
}
