import { Content, isJsonType } from "../../src/api/cache/content.ts";
import { ApiError, badField } from "../../src/api/errors.ts";
import { checkJson, JsonText, parseAroundBodies } from "../../src/api/json-text.ts";
import type { Payload } from "../../src/api/operation.ts";
import type { JsonPlaces } from "../../src/api/text/json-split.ts";
import { isObject, readJson, scanJson } from "../../src/api/text/json.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import type { RawInput } from "../../src/node/server/plumbing/dispatch/validate.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { TextError, withoutMark } from "../../src/api/text/decode.ts";

/**
 * The undecoded path. Hono decodes the path, decodes its parameters again and keeps invalid escapes, which would make
 * `%FF` and `%25FF` the same name.
 */
export function rawPath(request: Request): string {
  const { url } = request;
  // Without `Host`, which HTTP/1.0 allows, the URL is only a path.
  const start = url.startsWith("/") ? 0 : url.indexOf("/", url.indexOf(":") + 3);
  const query = url.indexOf("?", start);
  return query === -1 ? url.slice(start) : url.slice(start, query);
}

/** Paths with a keyword where other routes have a name: `/queue/ack[/TOKEN]` and `/cache/invalidate/KEY`. */
const settlement = /^(\/v1)?\/queue\/(ack|nack|extend)(?:\/[^/]*)?$/;
const invalidation = /^(\/v1)?\/cache\/(invalidate\/[^/]*)$/;

/**
 * The path given to the router. `/queue/ack[/TOKEN]` becomes `/queue ack`, and `/cache/invalidate/KEY` becomes `/cache
 * invalidate/KEY`; no URL contains a space. The real paths overlap `/queue/:name` and `/cache/:key`, which would stop
 * Hono from compiling all routes into one regular expression and make every match three times slower.
 */
export function routedPath(request: Request): string {
  const path = rawPath(request);
  // With other methods the keyword is taken as a queue name, and rejected as reserved.
  if (request.method !== "POST") return path;
  if (path.includes("/queue/")) return path.replace(settlement, "$1/queue $2");
  return path.includes("/cache/invalidate/") ? path.replace(invalidation, "$1/cache $2") : path;
}

/** The public form of a route pattern. */
export function shownPattern(pattern: string): string {
  return pattern.replace(" ", "/");
}

/** Adds a path segment as `field`. @param fromEnd the segment's position, where 0 is the last */
export function readSegment(input: RawInput, field: string, path: string, fromEnd = 0): void {
  let end = path.length;
  for (let skipped = 0; skipped < fromEnd; skipped++) end = path.lastIndexOf("/", end - 1);
  const segment = path.slice(path.lastIndexOf("/", end - 1) + 1, end);
  const value = percentDecode(segment);
  if (value === undefined) throw badField(field, "must be percent-encoded UTF-8");
  input[field] = value;
}

/** Adds the segment that {@link routedPath} removed, if any. A trailing slash is not a segment. */
export function readTail(input: RawInput, field: string, request: Request, routed: string): void {
  const path = rawPath(request);
  if (path.length > routed.length && !path.endsWith("/")) readSegment(input, field, path);
}

/** Adds the fields of the query. */
export function readQuery(input: RawInput, url: string): void {
  let at = url.indexOf("?") + 1;
  if (at === 0) return;
  while (at <= url.length) {
    const end = url.indexOf("&", at) === -1 ? url.length : url.indexOf("&", at);
    if (end > at) {
      const equals = url.indexOf("=", at);
      const split = equals === -1 || equals > end ? end : equals;
      const name = formDecode(url.slice(at, split));
      if (name === undefined) throw new ApiError("bad_request", { message: "The query is not percent-encoded UTF-8." });
      const value = formDecode(url.slice(split + 1, end));
      if (value === undefined) throw badField(name, "must be percent-encoded UTF-8");
      add(input, name, value);
    }
    at = end + 1;
  }
}

/** A payload that is a part of a JSON object. */
type Member = Extract<Payload, { readonly member: string } | { readonly places: JsonPlaces }>;

/** Refuses a JSON payload in the query string, where it is ambiguous: `?data=1` could be a number or a string. */
export function refuseInQuery(input: RawInput, payload: Payload): void {
  if ("content" in payload || "places" in payload) return;
  const field = "whole" in payload ? payload.whole : payload.member;
  if (Object.hasOwn(input, field)) throw badField(field, "must be sent in the body, as JSON");
}

/** A request whose body has not been read. */
export interface BodySource {
  readonly request: Request;
  body(): Promise<Uint8Array>;
}

/**
 * Adds the fields of the body, if any. A JSON body may have any content type, because `curl -d` sends a wrong one.
 *
 * @param wordField the field that receives a body consisting of one word
 */
export async function readBody(
  input: RawInput,
  source: BodySource,
  payload?: Payload,
  wordField?: string,
): Promise<RawInput> {
  if (payload !== undefined && "content" in payload) return add(input, payload.content, await readContent(source));
  const bytes = withoutMark(await source.body());
  if (bytes.length === 0) return input;
  const word = wordField === undefined ? undefined : wordOf(bytes);
  if (wordField !== undefined && word !== undefined) return add(input, wordField, word);
  if (payload !== undefined && "whole" in payload)
    return add(input, payload.whole, new JsonText(readOrRefuse("The body", () => checkJson(bytes))));
  return addAll(input, bodyFields(bytes, payload));
}

/** The word, if the body is a single word, bare or quoted. */
function wordOf(bytes: Uint8Array): string | undefined {
  const isLong = bytes.length > limits.maxNameBytes * 2;
  return isLong ? undefined : /^\s*"?([\w-]+)"?\s*$/.exec(new TextDecoder().decode(bytes))?.[1];
}

/** @throws {ApiError} if the body is not a JSON object */
export function bodyFields(bytes: Uint8Array, kept?: Member): RawInput {
  const body = readOrRefuse("The body", () =>
    kept === undefined ? readJson(bytes).value : parseAroundBodies(scanJson(withoutMark(bytes), placesOf(kept))),
  );
  if (!isObject(body)) throw new ApiError("bad_request", { message: "The body must be a JSON object." });
  if (Object.keys(body).length > limits.maxRequestFields) {
    throw new ApiError("bad_request", { message: `The body has more than ${limits.maxRequestFields} fields.` });
  }
  return body;
}

/** Reads a body of any content type. A body labelled as JSON must be valid JSON. */
async function readContent(source: BodySource): Promise<Content> {
  const { request } = source;
  const type = request.headers.get("content-type") ?? "application/octet-stream";
  if (type.length > nodeLimits.maxContentTypeBytes) {
    throw badHeader("Content-Type", `must be at most ${nodeLimits.maxContentTypeBytes} bytes`);
  }
  // The encoding is not stored, so compressed bytes would later be served as if they were uncompressed.
  if (!/^(identity)?$/i.test(request.headers.get("content-encoding") ?? "")) {
    throw badHeader("Content-Encoding", "is not supported: omit it, and describe the bytes with Content-Type");
  }
  return checkedContent(await source.body(), type);
}

/** @throws {ApiError} if the type says JSON and the bytes are not */
export function checkedContent(bytes: Uint8Array, type: string): Content {
  if (!isJsonType(type)) return new Content(bytes, type);
  const json = readOrRefuse("The body has a JSON Content-Type but", () => checkJson(bytes));
  return new Content(json, type);
}

/** Calls `read`, and turns an error about malformed JSON into `bad_request`. */
export function readOrRefuse<Value>(subject: string, read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new ApiError("bad_request", { message: `${subject} ${error.message}.` });
  }
}

const knownPlaces = new WeakMap<Payload, JsonPlaces>();

/** Where an operation's input holds the user's JSON. */
export function placesOf(payload: Payload | undefined): JsonPlaces | undefined {
  if (payload === undefined || "content" in payload) return undefined;
  if ("places" in payload) return payload.places;
  let places = knownPlaces.get(payload);
  if (places === undefined) {
    places = { ["whole" in payload ? payload.whole : payload.member]: true };
    if ("list" in payload) places = { [payload.list]: places };
    knownPlaces.set(payload, places);
  }
  return places;
}

/** Lets callers skip awaiting {@link readBody}, since most requests have no body. */
export function hasBody(request: Request): boolean {
  const length = request.headers.get("content-length");
  return length === null ? request.body !== null : length !== "0";
}

/**
 * Reads the whole body.
 *
 * @param hold is called with the size so far before the bytes are buffered, and may throw to refuse them
 * @throws {ApiError} if the body exceeds `maxBytes`, or the client disconnects
 */
export async function bodyBytes(
  request: Request,
  maxBytes: number = limits.maxBodyBytes,
  hold?: (size: number) => void,
): Promise<Uint8Array<ArrayBuffer>> {
  const length = request.headers.get("content-length");
  if (Number(length) > maxBytes) throw tooLarge(maxBytes);
  if (length !== null) {
    hold?.(Number(length));
    try {
      return new Uint8Array(await request.arrayBuffer());
    } catch (error) {
      throw readError(request, error);
    }
  }
  return chunkedBytes(request, maxBytes, hold).catch((error: unknown) => Promise.reject(readError(request, error)));
}

/**
 * If the client has left, the error becomes `outcome_unknown`, which the dispatcher counts as status 499 and not as a
 * failure of the node.
 */
function readError(request: Request, error: unknown): unknown {
  return request.signal.aborted ? new ApiError("outcome_unknown") : error;
}

/** A chunked body has no declared length, so this enforces the limit while reading. */
async function chunkedBytes(
  request: Request,
  maxBytes: number,
  hold: ((size: number) => void) | undefined,
): Promise<Uint8Array<ArrayBuffer>> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  const reader = request.body?.getReader();
  if (reader === undefined) return new Uint8Array(0);
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    size += part.value.length;
    try {
      if (size > maxBytes) throw tooLarge(maxBytes);
      hold?.(size);
    } catch (refusal) {
      await reader.cancel();
      throw refusal;
    }
    chunks.push(part.value);
  }
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

export function tooLarge(maxBytes: number = limits.maxBodyBytes): ApiError {
  return new ApiError("too_large", { details: { max_bytes: maxBytes } });
}

/** @throws {ApiError} if the field is already set */
export function add(input: RawInput, name: string, value: unknown): RawInput {
  // Assigning `__proto__` would change the object's prototype and bypass the schema.
  if (name === "__proto__") throw badField(name, "unknown field");
  if (Object.hasOwn(input, name)) throw badField(name, "is given more than once");
  input[name] = value;
  return input;
}

/** @throws {ApiError} if one of the fields is already set */
export function addAll(input: RawInput, fields: RawInput): RawInput {
  for (const [name, value] of Object.entries(fields)) add(input, name, value);
  return input;
}

export function badHeader(header: string, message: string): ApiError {
  return new ApiError("bad_request", { message: `${header}: ${message}`, details: { header } });
}

function percentDecode(text: string): string | undefined {
  if (!text.includes("%")) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** In a query, `+` encodes a space. */
function formDecode(text: string): string | undefined {
  return percentDecode(text.includes("+") ? text.replaceAll("+", " ") : text);
}
