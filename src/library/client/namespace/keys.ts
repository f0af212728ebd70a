import { utf8Length } from "../../../core/kernel/utf8.ts";
import { limits } from "../api/limits.ts";
import { inRange, MufakatError } from "../errors.ts";
import { encoder } from "../json.ts";
import { readList, readText } from "../values.ts";

/** The cache keys of one namespace. docs/reference/own-client.md describes them for clients in other languages. */
export class NamespaceKeys {
  readonly clock: string;
  readonly generation: string;
  private readonly prefix: string;

  constructor(name: string) {
    inRange("The length of the namespace's name", utf8Length(name), 1, limits.maxCacheNamespaceBytes);
    // `~` ends the name in a cache key. If a name contained it, the keys of two namespaces could collide.
    if (name.includes("~")) throw new MufakatError("bad_request", 'A namespace\'s name must not contain "~".');
    this.prefix = `${requireWellFormed(name, "The namespace's name")}:~`;
    this.clock = `${this.prefix}clock`;
    this.generation = `${this.prefix}generation`;
  }

  entry(key: string): string | Promise<string> {
    return this.fitted("key", key);
  }

  stamps(tags: readonly string[]): string[] | Promise<string[]> {
    return this.unhashedStamps(tags) ?? Promise.all(tags.map(async (tag) => this.fitted("tag", tag)));
  }

  /** @returns the cache keys of the tags, or undefined if one is too long and must be hashed asynchronously */
  unhashedStamps(tags: readonly string[]): string[] | undefined {
    const keys = tags.map((tag) => `${this.prefix}tag:${tag}`);
    return keys.every(fits) ? keys : undefined;
  }

  private fitted(kind: "key" | "tag", text: string): string | Promise<string> {
    const key = `${this.prefix}${kind}:${text}`;
    if (fits(key)) return key;
    return crypto.subtle
      .digest("SHA-256", encoder.encode(text))
      .then((digest) => `${this.prefix}${kind}-sha256:${new Uint8Array(digest).toHex()}`);
  }
}

function fits(key: string): boolean {
  return key.length * 3 <= limits.maxNameBytes || utf8Length(key) <= limits.maxNameBytes;
}

export function readKey(value: unknown): string {
  return requireWellFormed(readText(value, "The key"), "The key");
}

/** Reads one tag, or a list or set of tags. */
export function readTags(value: unknown): string[] {
  const given = value instanceof Set ? [...value] : Array.isArray(value) ? readList(value, "tags") : [value];
  return distinctTags(given.map(readTag));
}

export function distinctTags(tags: readonly string[]): string[] {
  // For a few tags, this is much faster than a Set.
  const distinct = tags.length < 8 ? tags.filter((tag, at) => tags.indexOf(tag) === at) : [...new Set(tags)];
  inRange("The number of tags", distinct.length, 0, limits.maxCacheTags);
  return distinct;
}

function readTag(value: unknown): string {
  const tag = requireWellFormed(readText(value, "A tag"), "A tag");
  if (tag === "") throw new MufakatError("bad_request", "A tag must not be empty.");
  return tag;
}

/** A lone surrogate has no UTF-8, so two different keys would get the same hash. */
function requireWellFormed(text: string, name: string): string {
  if (text.isWellFormed()) return text;
  throw new MufakatError("bad_request", `${name} contains half of a Unicode surrogate pair.`);
}
