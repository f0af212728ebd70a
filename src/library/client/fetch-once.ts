import { messageOf } from "../../core/kernel/thrown.ts";
import { connectionError, type MufakatError } from "./errors.ts";
import { type Fetch, isWorkerd } from "./runtime.ts";
import { isBadCertificate, tlsFailure, tlsFaultOf } from "./tls.ts";

export interface HttpRequest extends RequestInit {
  readonly method: string;
  readonly body?: Uint8Array<ArrayBuffer> | null;
}

/**
 * What a request does, which decides whether the runtime may resend it: it may resend a `read`, but not a `change`.
 * `unsafe` is a change that the client cannot recover from after an unknown outcome, because it has no request id or
 * similar safeguard.
 */
export type Effect = "read" | "change" | "unsafe";

const { Deno } = globalThis as { Deno?: { createHttpClient?(options: object): unknown } };
/** On these runtimes a refused connection and a lost reply differ at most in the error's wording. */
const lacksCodes = Deno !== undefined || isWorkerd;
let unpooledClient: unknown;

const NOT_CONNECTED = /^(ECONNREFUSED|ConnectionRefused|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/;

/**
 * Sends a request to the node at `url`, and reads the whole response.
 *
 * @throws {MufakatError} with a definite outcome only if the request was not sent
 */
export async function fetchOnce(
  send: Fetch,
  url: string,
  target: string,
  request: HttpRequest,
  effect: Effect,
  classify: typeof fetchFailure = fetchFailure,
): Promise<[Response, Uint8Array<ArrayBuffer>]> {
  if (effect === "unsafe" && lacksCodes) {
    // Check first that the node is up. Otherwise a refused connection would look like an unknown outcome, and the
    // client could not try another node.
    const probe = { method: "GET", signal: request.signal ?? null };
    await fetchOnce(send, url, "/healthz", probe, "read", (_, error) => toConnectionError(url, error, "definite"));
  }
  try {
    const init = { ...request, ...(effect !== "read" && withoutResend(request)) };
    const response = await send(url + target, { ...init, redirect: "manual" });
    return [response, new Uint8Array(await response.arrayBuffer())];
  } catch (error) {
    throw classify(url, error);
  }
}

/**
 * Returns the `fetch` options that prevent an automatic resend. When a reused connection breaks, `fetch` may send the
 * request again: Deno's with any method, Bun's with any but POST, and workerd's if it has no body. On Bun a new
 * connection prevents that, and on the others a streamed body does.
 */
function withoutResend({ method, body }: HttpRequest): object | false {
  if (!lacksCodes) return "Bun" in globalThis && method !== "POST" && { keepalive: false };
  if (method === "GET") return { client: (unpooledClient ??= Deno?.createHttpClient?.({ poolMaxIdlePerHost: 0 })) };
  const start = (controller: ReadableStreamDefaultController): void => {
    if (body?.length) controller.enqueue(body);
    controller.close();
  };
  return { body: new ReadableStream({ start }), duplex: "half" };
}

/** Classifies an error that `fetch` threw. Only its code can prove that the request was not sent. */
export function fetchFailure(url: string, error: unknown): MufakatError {
  const { code, syscall } = systemErrorOf(error);
  // Prefer the system call to the code, because an established connection can fail with the same codes.
  const isUnsent = syscall
    ? /^(connect|getaddrinfo)$/.test(syscall)
    : NOT_CONNECTED.test(code) || isBadCertificate(code);
  return toConnectionError(url, error, isUnsent && !lacksCodes ? "definite" : "unknown");
}

/** Classifies the failure of the request that opens a link to a node. Its outcome is always definite. */
export function openingFailure(url: string, error: unknown): MufakatError {
  return tlsFailure(url, systemErrorOf(error).code) ?? toConnectionError(url, error, "definite");
}

/** Whether a certificate or the scheme may be the cause of a first request's failure. */
export function concernsTls(url: string, error: unknown): boolean {
  return tlsFailure(url, systemErrorOf(error).code) !== undefined;
}

/**
 * Builds a connection error. The wording of `error` chooses only the explanation, never the outcome. URLs are removed
 * before matching, because a name in a URL could look like an error message.
 */
function toConnectionError(url: string, error: unknown, outcome: MufakatError["outcome"]): MufakatError {
  const { code } = systemErrorOf(error);
  const message = messageOf((error as Error | undefined)?.cause ?? error);
  const text = `${code} ${message.replace(/https?:\S+/g, "")}`;
  const why = /connection ?refused|ECONNREFUSED/i.test(text) ? "connection refused" : tlsFaultOf(text);
  return connectionError(url, why ?? (message || code), outcome);
}

/** Finds the first code among an error and its causes. */
function systemErrorOf(error: unknown): { readonly code: string; readonly syscall?: string | undefined } {
  const { code, syscall, cause } = (error ?? {}) as { code?: unknown; syscall?: string; cause?: unknown };
  if (typeof code === "string") return { code, syscall };
  return cause ? systemErrorOf(cause) : { code: "" };
}
