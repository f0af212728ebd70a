import type { Context, Handler } from "./types.ts";
import { readOptions } from "../options.ts";
import { answerPush, keysOf, type PushedJob, type PushedOptions, pushedOptions } from "../push/handle.ts";
import { readFunction } from "../values.ts";
import { warnOnce } from "../warnings.ts";
import { outlastVisitor } from "./outlast.ts";

interface KeptBody {
  readonly body: ArrayBuffer | string | Blob;
  /** False if the body may differ from the one that was sent. */
  readonly isExact: boolean;
}

// Keep these messages short: a dead letter's reason keeps only the first 300 characters of a response.
const ONLY_JSON =
  "Earlier middleware has read the body as JSON, and this Hono does not keep the signed text. " +
  "Install Hono 4.8.4 or later, or put the route before that middleware.";
const ONLY_JSON_MISMATCH = `The signature does not match. ${ONLY_JSON} The push and this endpoint must also have the same secret.`;
const CONSUMED =
  "Earlier middleware has consumed the body. Let it read c.req.raw.clone(), or put the route before that middleware.";

/**
 * A route for the messages that `queue.push` sends. It verifies each request, and acks the message if the handler
 * returns.
 *
 * @param given can be a function, for a secret that is in `c.env`
 * @example
 * ```ts
 * const secret = "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0";
 * const app = new Hono().post("/hooks/mail", pushed({ secret }, (mail, job) => console.log(mail, job.attempt)));
 * console.log((await app.request("/hooks/mail", { method: "POST" })).status);
 * ```
 */
export function pushed<Data = unknown>(
  given: PushedOptions | ((c: Context) => PushedOptions | Promise<PushedOptions>),
  handler: (data: Data, job: PushedJob, c: Context) => unknown,
): Handler {
  readFunction(handler, "The handler");
  const fixed = typeof given === "function" ? undefined : readOptions("pushed", given, pushedOptions);
  // A missing secret should stop the deployment, and not fail every message.
  if (fixed !== undefined) keysOf(fixed);
  const answer = async (c: Context): Promise<Response> => {
    const options = fixed ?? (await (given as (c: Context) => Promise<PushedOptions>)(c));
    const run = (data: Data, job: PushedJob): unknown => handler(data, job, c);
    const { raw } = c.req;
    if (!raw.bodyUsed) return answerPush(raw, options, run);
    const kept = await keptBody(c).catch(() => undefined);
    if (kept === undefined) {
      warnOnce(`pushed() cannot verify any message. ${CONSUMED}`);
      return new Response(`The signature cannot be checked. ${CONSUMED}`, { status: 500 });
    }
    // Warn even before a signature mismatch. Most messages still verify, so a test would not reveal the problem.
    if (!kept.isExact) warnOnce(`pushed() cannot verify every message. ${ONLY_JSON}`);
    const { url, method, headers, signal } = raw;
    const request = new Request(url, { method, headers, signal, body: kept.body });
    return answerPush(request, options, run, kept.isExact ? undefined : ONLY_JSON_MISMATCH);
  };
  return (c) => {
    const answered = answer(c);
    outlastVisitor(c, answered);
    return answered;
  };
}

/**
 * The body that earlier middleware has read. Up to Hono 4.8.3, `c.req.json()` keeps only the parsed value. Serializing
 * that value gives the signed text only if the publisher has used `JSON.stringify` too.
 *
 * @throws if Hono has kept nothing, because the middleware has read `c.req.raw`
 */
async function keptBody({ req }: Context): Promise<KeptBody> {
  // Hono 4.0 cannot convert a cached body to another form, so use the form that it has before trying `req.text()`.
  const { arrayBuffer, text, blob, json } = req.bodyCache as Partial<Record<string, Promise<KeptBody["body"]>>>;
  const exact = arrayBuffer ?? text ?? blob;
  // If the body was not JSON, it is no valid message. An empty string stands in for it, and fails the signature check.
  if (exact === undefined && json !== undefined)
    return { body: await json.then(JSON.stringify, () => ""), isExact: false };
  return { body: await (exact ?? req.text()), isExact: true };
}
