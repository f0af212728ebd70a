import type { Context, MiddlewareHandler, Next } from "./types.ts";
import { limits } from "../api/limits.ts";
import { backendAccessOf } from "../backend-access.ts";
import { settles, systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { inRange, MufakatError } from "../errors.ts";
import { MIN_TTL_MS } from "../locks/lease.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { readFlag, readFunction, readNumber, readObject, readText, wrongValue } from "../values.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import { readBody } from "./bodies.ts";
import { fingerprintOf } from "./fingerprint.ts";
import { sha256 } from "./hashed-key.ts";
import { Claim, claimKey, type ClaimSettings, type KeptResponse } from "./idempotency-claim.ts";
import { outlastVisitor } from "./outlast.ts";
import { ownHeaders } from "./stored-response.ts";

export interface IdempotentOptions {
  /** Returns the authenticated caller, such as a user id. An error or a missing id goes to `app.onError`. */
  readonly caller: (c: Context) => string | Promise<string>;
  /** Answers 400 to a request without the header. By default, such a request runs the route. */
  readonly required?: boolean | undefined;
  /** The store for the responses. Defaults to "idempotency". */
  readonly store?: string | undefined;
  /** How long a response is replayed. Defaults to a day. */
  readonly ttlMs?: number | undefined;
  /** How long a key stays in use after its process has crashed. Defaults to 30,000. */
  readonly leaseMs?: number | undefined;
  /** The largest request body. It is held in memory to be compared. Defaults to 16 MiB. */
  readonly maxBodyBytes?: number | undefined;
  /** How long a request waits for each call to the cluster. Defaults to the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

const known: OptionReaders<IdempotentOptions> = {
  caller: readFunction,
  required: readFlag,
  store: readText,
  ttlMs: readNumber,
  leaseMs: readNumber,
  maxBodyBytes: readNumber,
  timeoutMs: readNumber,
};

const DEFAULTS = { ttlMs: 86_400_000, leaseMs: 30_000, maxBodyBytes: 16 * 1024 * 1024 };
const SAFE_METHODS = ["GET", "HEAD", "OPTIONS", "TRACE", "QUERY"];
/** A String of RFC 8941, which the IETF draft asks for. Most clients send the key without quotes. */
const QUOTED_KEY = /^"([ !#-[\]-~]|\\["\\])*"$/;
/** A body that takes longer than this to read counts as a stream, which the visitor gets before it is stored. */
const COMPLETE_BODY_MS = 50;

/** The requests whose key an outer `idempotent()` holds. An inner one would find that key in use. */
const claimed = new WeakSet<Context>();

/**
 * Runs the rest of the route once for each `Idempotency-Key` of a caller, and replays its response. It answers 409
 * while the first request runs, and 422 to another request with the same key. `c.var.idempotencyKey` identifies the
 * caller and the key.
 *
 * @example
 * ```ts
 * const once = idempotent(cluster, { caller: () => "ani" });
 * const app = new Hono().post("/orders", once, (c) => c.json({ id: crypto.randomUUID() }, 201));
 * await app.request("/orders", { method: "POST", headers: { "Idempotency-Key": "7" } });
 * ```
 */
export function idempotent(
  cluster: Cluster,
  given: IdempotentOptions,
): MiddlewareHandler<{ Variables: { idempotencyKey: string | undefined } }> {
  readObject(cluster, "The cluster");
  const options = readOptions("idempotent", given, known);
  const { caller, required = false, store = "idempotency", timeoutMs } = options;
  if (caller === undefined) {
    const message = "idempotent() needs `caller`, which returns the user's id. It keeps the users' responses apart.";
    throw new MufakatError("bad_request", message);
  }
  const option = (name: keyof typeof DEFAULTS, min: number, max: number): number =>
    inRange(name, options[name] ?? DEFAULTS[name], min, max);
  const maxBodyBytes = option("maxBodyBytes", 0, Number.MAX_SAFE_INTEGER);
  const settings: ClaimSettings = {
    store: cluster.store(store),
    clock: backendAccessOf(cluster)?.memory?.clock ?? systemClock,
    ttlMs: option("ttlMs", MIN_TTL_MS, limits.maxStoreTtlMs),
    leaseMs: option("leaseMs", MIN_TTL_MS, limits.maxTtlMs),
    timeoutMs: timeoutMs === undefined ? undefined : inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs),
  };
  return async (c, next) => {
    const header = c.req.header("Idempotency-Key");
    if (SAFE_METHODS.includes(c.req.method) || (header === undefined && !required)) return next();
    if (claimed.has(c)) return next();
    const key = parseKey(header ?? "");
    if (key === undefined) {
      const message = `The Idempotency-Key header must hold 1 to ${limits.maxVisitorKeyLength} characters, with or without quotes.`;
      return refuse(c, 400, "bad_request", message);
    }
    const id = await sha256(JSON.stringify([readCaller(await caller(c)), key]));
    const fingerprint = await fingerprintOf(c, maxBodyBytes);
    if (fingerprint === undefined) return refuse(c, 413, "too_large", `The body exceeds ${maxBodyBytes} bytes.`);
    c.set("idempotencyKey", id);
    claimed.add(c);
    const served = serve(c, next, settings, id, fingerprint);
    outlastVisitor(c, served);
    return served;
  };
}

function parseKey(header: string): string | undefined {
  const isQuoted = header.startsWith('"');
  if (isQuoted && !QUOTED_KEY.test(header)) return undefined;
  const key = isQuoted ? (JSON.parse(header) as string) : header;
  return key !== "" && key.length <= limits.maxVisitorKeyLength ? key : undefined;
}

/** All visitors without an id would otherwise count as one caller. */
function readCaller(given: unknown): string {
  const name = "The result of `caller`";
  if (given === undefined || given === null || given === "") throw wrongValue(name, "an id", given);
  return readText(given, name);
}

async function serve(
  c: Context,
  next: Next,
  settings: ClaimSettings,
  id: string,
  fingerprint: string,
): Promise<Response | undefined> {
  let found: Awaited<ReturnType<typeof claimKey>>;
  try {
    found = await claimKey(settings, id, fingerprint, (released) => outlastVisitor(c, released));
  } catch (error) {
    if (!(error instanceof MufakatError) || !(error.retryable || /^(closed|limit)$/.test(error.code))) throw error;
    // The error's message may name nodes, so the visitor does not get it.
    c.error = error;
    warnOfOutage("idempotent() answers 503", error);
    return refuse(c, 503, error.code, "The Idempotency-Key cannot be checked now. The request was not run.");
  }
  if (found === "running") return refuse(c, 409, "key_in_use", "A request with this Idempotency-Key is still running.");
  if (found === "reused") return refuse(c, 422, "key_reused", "This Idempotency-Key belongs to a different request.");
  if (!(found instanceof Claim)) return replay(c, found);
  await runRoute(c, next, found);
  return undefined;
}

async function runRoute(c: Context, next: Next, claim: Claim): Promise<void> {
  // Headers from earlier middleware, such as those of CORS, are set again for each retry.
  const before = new Headers(c.newResponse(null).headers);
  let hasResponse = false;
  try {
    await next();
    hasResponse = c.finalized;
  } finally {
    // Without a response the visitor gets a 500, but the route may have done its work.
    const recorded = hasResponse ? record(c.res, before) : Promise.resolve({ status: 500 });
    const outage = Promise.withResolvers<void>();
    const finished = recorded.then((response) => claim.finish(response, outage.resolve));
    outlastVisitor(c, finished);
    // A platform may freeze the process once the response has ended. But the route has run, so an outage must not
    // withhold its response.
    const stored = (): Promise<void> => Promise.race([finished, outage.promise]);
    if (await settles(systemClock, recorded, COMPLETE_BODY_MS)) await stored();
    else c.res = new Response(c.res.body?.pipeThrough(new TransformStream({ flush: stored })), c.res);
  }
}

/**
 * Reads a copy of the response. That also lets a streaming route finish after its visitor has left.
 *
 * @returns undefined if the response asks the visitor to try again, as those of `rateLimit` and `withLock` do
 */
async function record(response: Response, before: Headers): Promise<KeptResponse | undefined> {
  const { status } = response;
  if (status === 429 || (status >= 400 && response.headers.has("retry-after"))) return undefined;
  const headers = ownHeaders(response, before);
  try {
    const body = await readBody(response.clone().body, limits.maxReplayedBytes, limits.maxRecordingMs);
    if (typeof body !== "string") return { status, content: { headers, base64: body.toBase64() } };
    warnOnce(`idempotent() cannot keep a response that is ${body}, so a retry gets 410.`);
  } catch {
    // The original body reports the failure to its own reader.
  }
  return { status };
}

function replay(c: Context, { status, content }: KeptResponse): Response {
  if (content === undefined) {
    const message = `This request has already run, with status ${status}, but its response could not be kept.`;
    return c.json({ error: { code: "response_not_kept", message, details: { status } } }, 410);
  }
  for (const [name, value, append = false] of content.headers) c.header(name, value, { append });
  c.header("Idempotent-Replayed", "true");
  // A status such as 204 allows no body, not even an empty one.
  return c.newResponse(content.base64 === "" ? null : Uint8Array.fromBase64(content.base64), status as 200);
}

function refuse(c: Context, status: 400 | 409 | 413 | 422 | 503, code: string, message: string): Response {
  return c.json({ error: { code, message } }, status, status === 409 || status === 503 ? { "Retry-After": "1" } : {});
}
