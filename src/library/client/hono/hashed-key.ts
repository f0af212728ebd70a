import { encoder } from "../json.ts";
import { readText, wrongValue } from "../values.ts";

/**
 * Returns the cache key for a request's URL and its `vary` headers.
 *
 * @param subject the URL, or what replaces it. That may be any JSON, such as a list of ids
 * @throws {MufakatError} `bad_request` if different subjects could give the same key
 */
export async function hashedKey(subject: unknown, headers: Headers, vary: readonly string[]): Promise<string> {
  // A misspelt field yields undefined or null for every user, and all users would then share one cache entry.
  if (subject === undefined || subject === null) throw wrongValue("The key", "an id", subject);
  const text = JSON.stringify([subject, vary.map((name) => [name, headers.get(name)])], keepDistinct);
  return `http:${await sha256(text)}`;
}

/** @returns the hash in base64 */
export async function sha256(data: string | Uint8Array): Promise<string> {
  const bytes = typeof data === "string" ? encoder.encode(data) : (data as Uint8Array<ArrayBuffer>);
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toBase64();
}

/**
 * A JSON replacer that converts to text, or refuses, the values that JSON cannot tell apart. JSON leaves out private
 * fields and the contents of a Map or promise, and writes NaN or an invalid Date as null.
 */
function keepDistinct(this: Readonly<Record<string, unknown>>, field: string, value: unknown): unknown {
  if (value === null && this[field] !== null) return readText(this[field], "The key");
  if (value === undefined || value === null || typeof value === "boolean" || Number.isFinite(value)) return value;
  if (typeof value !== "object") return readText(value, "The key");
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
  const hidesNothing = Array.isArray(value) || Reflect.ownKeys(value).length === Object.keys(value).length;
  return isPlain && hidesNothing ? value : readText(value, "The key");
}
