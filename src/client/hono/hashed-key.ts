import { encoder } from "../json.ts";
import { isPromise, readText } from "../values.ts";
import { binaryText } from "./stored-response.ts";

/**
 * Returns the cache key for a request's URL and its `vary` headers.
 *
 * @param custom replaces the URL. It may be any JSON, such as a list of ids
 * @throws {MufakatError} `bad_request` if different values of `custom` could give the same key
 */
export async function hashedKey({ url, headers }: Request, custom: unknown, vary: readonly string[]): Promise<string> {
  const text = JSON.stringify([custom ?? url, vary.map((name) => [name, headers.get(name)])], keepDistinct);
  return `http:${btoa(binaryText(new Uint8Array(await crypto.subtle.digest("SHA-256", encoder.encode(text)))))}`;
}

/** JSON writes a promise, a Map or an id with private fields as `{}`, and NaN or a function as null. */
function keepDistinct(_field: string, value: unknown): unknown {
  if (value === undefined || value === null || typeof value === "boolean" || Number.isFinite(value)) return value;
  if (typeof value !== "object") return readText(value, "The key");
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain || (Object.keys(value).length > 0 && !isPromise(value)) ? value : readText(value, "The key");
}
