/**
 * A response may depend on whatever its route has read, although the cache key omits it. So `cached()` records those
 * *inputs* with the response, and serves it only to a request in which they have the same values. This is HTTP's `Vary`
 * (RFC 9111 §4.1), with one variant for each key.
 */
import { sha256 } from "./hashed-key.ts";
import { isCredentialHeader, isThirdPartyCookie, isTracing } from "./names.ts";
import type { StoredResponse } from "./stored-response.ts";
import type { Context } from "./types.ts";
import { variableText } from "./variable-text.ts";
import { type Read, watchReads } from "./watch-reads.ts";

export interface RouteInputs {
  readonly reads: readonly Read[];
  /** A hash of each value that was present, by a label such as `header "x-shop"`. */
  readonly hashes: Readonly<Record<string, string>>;
}

/** A request as it reaches `cached()`. */
export interface Visit {
  readonly c: Context;
  readonly headerNames: readonly string[];
  /** The headers that `vary` lists or that `key` has read. */
  readonly keyed: ReadonlySet<string>;
  /** The option `ignore`, in lower case. */
  readonly ignored: ReadonlySet<string>;
}

type Values = [label: string, text: string][];
type Lookup = (read: Read) => unknown;

/**
 * Middleware reads these to choose a status, an encoding or its use of a cache. Only a 200 is stored, and an encoded one only if `vary`
 * lists `Accept-Encoding`.
 */
const TRANSFER_HEADER = /^(if-none-match|if-modified-since|cache-control|accept-encoding)$/;
/** A validator's other targets are parts of the URL. */
const VALIDATED = ["header", "cookie"];

/** Records what a route reads, from its creation until `stop`. */
export class InputRecorder {
  readonly stop: () => void;
  private readonly c: Context;
  private readonly lookup: Lookup;
  private readonly seen = new Map<string, { readonly read: Read; readonly values: Values; count: number }>();

  constructor(visit: Visit) {
    const { c, keyed } = visit;
    // Later middleware can only derive its variables from other inputs, so the present values are the ones that count.
    const lookup = (this.lookup = snapshotOf(c));
    this.c = c;
    this.stop = watchReads(c, (read) => {
      const [kind, name] = read;
      // A key may use only a part of what it reads, such as one cookie, or the plan to which an API key belongs.
      if (kind === "header" && name !== "cookie" && keyed.has(name) && !isCredentialHeader(name)) return;
      if ((kind === "validated" && !VALIDATED.includes(name)) || !isRelevant(visit, name)) return;
      // Take the values now, because the route may go on to change an object.
      const entry = this.seen.get(read.join()) ?? { read, values: valuesOf(visit, read, lookup), count: 0 };
      this.seen.set(read.join(), entry);
      entry.count++;
    });
  }

  /** @param ownHeaders the response headers that the route has set */
  async inputs(ownHeaders: StoredResponse["headers"]): Promise<RouteInputs> {
    // Hono's `cors` and `languageDetector` each read one header, even if that has no effect on the response.
    const isUnused: Readonly<Record<string, boolean>> = {
      "header,origin": ownHeaders.some(([name, value]) => name === "access-control-allow-origin" && value === "*"),
      "header,accept-language":
        this.c.get("language") !== this.lookup(["variable", "language"]) && !this.seen.has("variable,language"),
    };
    const entries = [...this.seen].filter(([id, { count }]) => !isUnused[id] || count > 1).map(([, entry]) => entry);
    return { reads: entries.map(({ read }) => read), hashes: await hashesOf(entries.flatMap(({ values }) => values)) };
  }
}

/**
 * Compares a request with the inputs of a stored response.
 *
 * @returns undefined if they match. Otherwise the label of an input that differs, and whether the request only lacks
 * some of them, as an anonymous request lacks those of a user.
 */
export async function mismatchOf(
  visit: Visit,
  { reads, hashes }: RouteInputs,
): Promise<{ readonly label: string; readonly isPlainer: boolean } | undefined> {
  if (reads.length === 0) return undefined;
  const lookup = snapshotOf(visit.c);
  const own = await hashesOf(reads.flatMap((read) => valuesOf(visit, read, lookup)));
  const changed = Object.keys(own).find((label) => own[label] !== hashes[label]);
  const label = changed ?? Object.keys(hashes).find((each) => own[each] === undefined);
  return label === undefined ? undefined : { label, isPlainer: changed === undefined };
}

/** Copies the request's headers, and the context's variables and validated data. A variable may be named by a symbol. */
function snapshotOf(c: Context): Lookup {
  const all: Readonly<Record<PropertyKey, unknown>> = c.var;
  const variables = new Map(Reflect.ownKeys(all).map((name) => [String(name), all[name]]));
  const validated = new Map(VALIDATED.map((target): [string, unknown] => [target, c.req.valid(target as never)]));
  const byKind = { header: new Map<string, unknown>(c.req.raw.headers), variable: variables, validated };
  return ([kind, name]) => byKind[kind].get(name);
}

function isRelevant({ ignored }: Visit, name: string): boolean {
  return !isTracing(name) && !TRANSFER_HEADER.test(name) && !ignored.has(name.toLowerCase());
}

function valuesOf(visit: Visit, read: Read, lookup: Lookup): Values {
  const [kind, name] = read;
  const label = `${kind} ${JSON.stringify(name)}`;
  if (kind !== "header") {
    const value = lookup(read);
    return value === undefined || value === null ? [] : [[label, variableText(name, value)]];
  }
  if (name === "*") {
    const names = visit.headerNames.filter((each) => each !== "*" && isRelevant(visit, each));
    return names.flatMap((each) => valuesOf(visit, ["header", each], lookup));
  }
  const text = lookup(read) as string | undefined;
  if (text === undefined) return [];
  return name === "cookie" ? cookiesOf(visit, text) : [[label, text]];
}

/** Hono reads the whole header for each cookie, so the route may depend on any of them. */
function cookiesOf({ ignored }: Visit, header: string): Values {
  const byName = Map.groupBy(header.split(";"), (cookie) => cookie.replace(/=.*/s, "").trim());
  return [...byName]
    .filter(([name]) => !isThirdPartyCookie(name) && !ignored.has(name.toLowerCase()))
    .map(([name, cookies]) => [`cookie ${JSON.stringify(name)}`, cookies.map((cookie) => cookie.trim()).join(";")]);
}

/** The values may be credentials, which must not reach the cache. */
async function hashesOf(values: Values): Promise<Record<string, string>> {
  return Object.fromEntries(await Promise.all(values.map(async ([label, text]) => [label, await sha256(text)])));
}
