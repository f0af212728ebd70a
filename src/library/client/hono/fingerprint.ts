import { MufakatError } from "../errors.ts";
import { keptBody, readBody } from "./bodies.ts";
import { sha256 } from "./hashed-key.ts";
import type { Context } from "./types.ts";

/**
 * Hashes a request's method, URL and body, and leaves the body readable. The scheme and the port do not count, because
 * a retry may reach another process or come through another proxy.
 *
 * @returns undefined if the body is larger than `maxBytes`
 */
export async function fingerprintOf(c: Context, maxBytes: number): Promise<string | undefined> {
  const { method, url, headers, bodyUsed } = c.req.raw;
  const body = bodyUsed ? await bodyReadEarlier(c) : await readBody(c.req.raw.clone().body, maxBytes);
  if (typeof body === "string") return undefined;
  const content = body instanceof Uint8Array ? await parseIfMultipart(body, headers.get("content-type") ?? "") : body;
  const digest = content instanceof Uint8Array ? await sha256(content) : await fieldsOf(content);
  const { hostname, pathname, search } = new URL(url);
  return sha256(JSON.stringify([method, hostname, pathname, search, digest]));
}

async function bodyReadEarlier(c: Context): Promise<Uint8Array | FormData> {
  // Hono 4 may have kept only the form, and would serialize it with a random boundary.
  const { formData } = c.req.bodyCache as unknown as { formData?: Promise<FormData> };
  try {
    return await (formData ?? new Response((await keptBody(c)).body).bytes());
  } catch (cause) {
    const message =
      "idempotent() cannot read the body, because earlier middleware has consumed it. Let that middleware read " +
      "c.req.raw.clone(), or put idempotent() before it.";
    throw new MufakatError("bad_request", message, { cause });
  }
}

/** Clients choose a new multipart boundary for each attempt, so only the fields can be compared. */
async function parseIfMultipart(bytes: Uint8Array, type: string): Promise<Uint8Array | FormData> {
  if (!/^multipart\/form-data\b/i.test(type)) return bytes;
  const response = new Response(bytes as Uint8Array<ArrayBuffer>, { headers: { "content-type": type } });
  // The route decides what to answer to a malformed form.
  return response.formData().catch(() => bytes);
}

function fieldsOf(form: FormData): Promise<string[][]> {
  const describe = async ([name, value]: [string, string | File]): Promise<string[]> =>
    typeof value === "string" ? [name, value] : [name, value.name, await sha256(await value.bytes())];
  return Promise.all(Array.from(form as Iterable<[string, string | File]>, describe));
}
