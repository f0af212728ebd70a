import type { Context } from "./types.ts";

/** Something of a request that a route has read. A header's name is in lower case, and `*` stands for all headers. */
export type Read = readonly [kind: "header" | "variable" | "validated", name: string];

const ITERATORS = ["forEach", "entries", "keys", "values", Symbol.iterator];

let isSuspended = false;

/**
 * Reports the headers that are read by name, also through `c.req.header` and `getCookie`.
 *
 * @returns a function that stops watching
 */
export function watchHeaders(headers: Headers, onRead: (name: string) => void): () => void {
  return all(["get", "has"].map((method) => watchCalls(headers, method, (name) => onRead(name.toLowerCase()))));
}

/**
 * Reports each read of the request's headers, of the context's variables and of a validator's results.
 *
 * @returns a function that stops watching
 */
export function watchReads(c: Context, onRead: (read: Read) => void): () => void {
  const { headers } = c.req.raw;
  const variables = Object.getOwnPropertyDescriptor(c, "var") ?? { get: () => inheritedVariables(c) };
  const reporter: ProxyHandler<object> = {
    get(target, name) {
      onRead(["variable", String(name)]);
      return Reflect.get(target, name);
    },
  };
  return all([
    watchHeaders(headers, (name) => onRead(["header", name])),
    ...ITERATORS.map((method) => watchCalls(headers, method, () => onRead(["header", "*"]))),
    watchCalls(c.req.raw, "clone", () => onRead(["header", "*"])),
    watchCalls(c, "get", (name) => onRead(["variable", name])),
    override(c, "var", { get: () => new Proxy(variables.get?.() as object, reporter) }),
    watchCalls(c.req, "valid", (target) => onRead(["validated", target])),
  ]);
}

/** Runs code whose reads cannot affect a response that is stored. Only its synchronous part goes unreported. */
export function unwatched<Result>(read: () => Result): Result {
  const wasSuspended = isSuspended;
  isSuspended = true;
  try {
    return read();
  } finally {
    isSuspended = wasSuspended;
  }
}

/** Lists the names of the request's headers, without counting as a read for an outer `cached()`. */
export function unwatchedNames(c: Context): string[] {
  const { headers } = c.req.raw;
  return [...(Object.getPrototypeOf(headers) as Headers).keys.call(headers)];
}

function inheritedVariables(c: Context): unknown {
  return Reflect.get(Object.getPrototypeOf(c) as object, "var", c);
}

/** @param onCall gets the first argument as text */
function watchCalls(owner: object, method: PropertyKey, onCall: (first: string) => void): () => void {
  const original = Reflect.get(owner, method) as (...args: unknown[]) => unknown;
  const value = (...args: unknown[]): unknown => {
    if (!isSuspended) onCall(String(args[0]));
    return original.apply(owner, args);
  };
  return override(owner, method, { value, writable: true });
}

/** Changes one object, and not its class. @returns a function that undoes the change */
function override(owner: object, member: PropertyKey, descriptor: PropertyDescriptor): () => void {
  const previous = Object.getOwnPropertyDescriptor(owner, member);
  Object.defineProperty(owner, member, { ...descriptor, configurable: true });
  return () => (previous ? Reflect.defineProperty(owner, member, previous) : Reflect.deleteProperty(owner, member));
}

function all(stops: readonly (() => void)[]): () => void {
  return () => stops.forEach((stop) => stop());
}
