import { z } from "zod";
import { Content, isJsonType } from "../../src/api/cache/content.ts";
import { ApiError } from "../../src/api/errors.ts";
import { JsonText } from "../../src/api/json-text.ts";
import { elementSlices, memberSlice } from "../../src/text/json-slices.ts";
import { limits } from "../../src/kernel/limits.ts";
import { TextError, withoutMark } from "../../src/text/decode.ts";
import { type JsonDocument, readJson } from "../../src/text/json.ts";

/** Unvalidated fields: strings from the path and query, values from a JSON body. */
export type RawInput = Record<string, unknown>;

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

/** Where a body holds the client's own JSON, which is kept verbatim. */
export type KeptJson =
  /** The whole body becomes this field. */
  | { readonly whole: string }
  /** One member of the body. */
  | { readonly member: string }
  /** One member of each element of the array `list`. */
  | { readonly list: string; readonly member: string };

/** Arbitrary JSON is ambiguous in a query: `?data=1` could be a number or a string. */
export function refuseInQuery(input: RawInput, kept: KeptJson): void {
  const field = "whole" in kept ? kept.whole : kept.member;
  if (Object.hasOwn(input, field)) throw badField(field, "must be sent in the body, as JSON");
}

/**
 * Adds the fields of a JSON body, if any. Ignores the content type, because `curl -d` sends a wrong one.
 *
 * @param kept the part that becomes {@link JsonText}
 * @param textField the field that receives a body consisting of one word
 */
export async function readBody(input: RawInput, request: Request, kept?: KeptJson, textField?: string): Promise<void> {
  const bytes = withoutMark(await bodyBytes(request));
  if (bytes.length === 0) return;
  const word = textField === undefined ? undefined : wordOf(bytes);
  if (textField !== undefined && word !== undefined) {
    add(input, textField, word);
    return;
  }
  if (kept !== undefined && "whole" in kept) {
    add(input, kept.whole, new JsonText(parseBody(bytes).bytes));
    return;
  }
  for (const [name, value] of Object.entries(bodyFields(bytes, kept))) add(input, name, value);
}

/** The word, if the body is a single word, bare or quoted. */
function wordOf(bytes: Uint8Array): string | undefined {
  const isLong = bytes.length > limits.maxNameBytes * 2;
  return isLong ? undefined : /^\s*"?([\w-]+)"?\s*$/.exec(new TextDecoder().decode(bytes))?.[1];
}

/** @throws {ApiError} if the body is not a JSON object */
export function bodyFields(bytes: Uint8Array, kept?: Exclude<KeptJson, { readonly whole: string }>): RawInput {
  const { value: body, bytes: json } = parseBody(bytes);
  if (!isObject(body)) throw new ApiError("bad_request", { message: "The body must be a JSON object." });
  if (Object.keys(body).length > limits.maxRequestFields) {
    throw new ApiError("bad_request", { message: `The body has more than ${limits.maxRequestFields} fields.` });
  }
  if (kept !== undefined) keep(body, json, kept);
  return body;
}

/** Reads a body of any content type. A body labelled as JSON must be valid JSON. */
export async function readContent(request: Request): Promise<Content> {
  const type = request.headers.get("content-type") ?? "application/octet-stream";
  if (type.length > limits.maxContentTypeBytes) {
    throw new ApiError("bad_request", {
      message: `Content-Type: must be at most ${limits.maxContentTypeBytes} bytes`,
      details: { header: "Content-Type" },
    });
  }
  // ↯ The encoding is not stored, so compressed bytes would later be served as if they were uncompressed.
  if (!/^(identity)?$/i.test(request.headers.get("content-encoding") ?? "")) {
    throw new ApiError("bad_request", {
      message: "Content-Encoding: is not supported: omit it, and describe the bytes with Content-Type",
      details: { header: "Content-Encoding" },
    });
  }
  return checkedContent(await bodyBytes(request), type);
}

/** @throws {ApiError} if the type says JSON and the bytes are not */
export function checkedContent(bytes: Uint8Array, type: string): Content {
  return new Content(isJsonType(type) ? parseBody(bytes, "The body has a JSON Content-Type but").bytes : bytes, type);
}

function parseBody(bytes: Uint8Array, subject = "The body"): JsonDocument {
  try {
    return readJson(bytes);
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new ApiError("bad_request", { message: `${subject} ${error.message}.` });
  }
}

/** Replaces parsed values with their source bytes. These are views of the body: copy them before storing them. */
export function keep(
  body: Record<string, unknown>,
  bytes: Uint8Array,
  kept: Exclude<KeptJson, { readonly whole: string }>,
) {
  if (!("list" in kept)) return keepMember(body, bytes, kept.member);
  const elements = body[kept.list];
  const slice = memberSlice(bytes, kept.list);
  if (!Array.isArray(elements) || slice === undefined) return;
  for (const [index, own] of elementSlices(slice).entries()) {
    const element: unknown = elements[index];
    if (isObject(element)) keepMember(element, own, kept.member);
  }
}

function keepMember(value: Record<string, unknown>, bytes: Uint8Array, member: string): void {
  const slice = memberSlice(bytes, member);
  if (slice !== undefined) value[member] = new JsonText(slice);
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Lets callers skip awaiting {@link readBody}, since most requests have no body. */
export function hasBody(request: Request): boolean {
  const length = request.headers.get("content-length");
  return length === null ? request.body !== null : length !== "0";
}

/** Reads the whole body. @throws {ApiError} if it exceeds `maxBodyBytes` */
export async function bodyBytes(request: Request): Promise<Uint8Array<ArrayBuffer>> {
  const length = request.headers.get("content-length");
  if (Number(length) > limits.maxBodyBytes) throw tooLarge();
  if (length !== null) return new Uint8Array(await request.arrayBuffer());
  // A chunked body has no declared length, so enforce the limit while reading.
  const chunks: Uint8Array[] = [];
  let size = 0;
  const reader = request.body?.getReader();
  if (reader === undefined) return new Uint8Array(0);
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    size += part.value.length;
    if (size > limits.maxBodyBytes) {
      await reader.cancel();
      throw tooLarge();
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

export function tooLarge(): ApiError {
  return new ApiError("too_large", { details: { max_bytes: limits.maxBodyBytes } });
}

/** @throws {ApiError} if the field is already set */
export function add(input: RawInput, name: string, value: unknown): void {
  // Assigning it would change the object's prototype and bypass the schema.
  if (name === "__proto__") throw badField(name, "unknown field");
  if (Object.hasOwn(input, name)) throw badField(name, "is given more than once");
  input[name] = value;
}

/** @throws {ApiError} naming the invalid fields */
export function validated<Schema extends z.ZodType>(schema: Schema, input: unknown): z.output<Schema> {
  const result = parseInput(schema, input);
  if (result.success) return result.data;
  throw invalidInput(result.error.issues);
}

/** Turns validation issues into one error that names the first ten invalid fields. */
export function invalidInput(issues: readonly z.core.$ZodIssue[]): ApiError {
  const fields = issues.flatMap((issue) =>
    issue.code === "unrecognized_keys"
      ? issue.keys.map((key) => ({ field: [...issue.path, key.slice(0, 64)].join("."), message: "unknown field" }))
      : [{ field: issue.path.join("."), message: issue.message }],
  );
  const shown = fields.slice(0, 10);
  return new ApiError("bad_request", {
    message: shown.map(({ field, message }) => `${field}: ${message}`).join("; "),
    details: { fields: shown },
  });
}

/** A compiled schema builds only the output of a valid input. An invalid one goes through Zod's usual parser. */
const compiledSchemas = new WeakMap<z.ZodType, z.ZodType>();

function compiled<Schema extends z.ZodType>(schema: Schema): Schema {
  let found = compiledSchemas.get(schema);
  if (found === undefined) compiledSchemas.set(schema, (found = z.compile(schema)));
  return found as Schema;
}

/** Validates the input. An optional field may be `null`, because many languages serialize absent fields that way. */
export function parseInput<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.ZodSafeParseResult<z.output<Schema>> {
  const result = compiled(schema).safeParse(input);
  if (result.success) return result;
  const nulls = result.error.issues.filter(({ path }) => removeNull(input, path));
  return nulls.length === 0 ? result : schema.safeParse(input);
}

/** Deletes the field at `path` if it is `null`. @returns whether it was deleted */
function removeNull(input: unknown, path: readonly PropertyKey[]): boolean {
  const field = path.at(-1);
  const parent = path.slice(0, -1).reduce((value, key) => (value as RawInput | undefined)?.[String(key)], input);
  if (field === undefined || !isObject(parent) || parent[String(field)] !== null) return false;
  return delete parent[String(field)];
}

/** The error for one invalid field, in the same format as a schema violation. */
export function badField(field: string, message: string): ApiError {
  const name = field.slice(0, 64);
  return new ApiError("bad_request", {
    message: `${name}: ${message}`,
    details: { fields: [{ field: name, message }] },
  });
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
