import type { Context, Handler } from "./types.ts";
import { readOptions } from "../options.ts";
import { answerPush, keysOf, type PushedJob, type PushedOptions, pushedOptions } from "../push/handle.ts";
import { readFunction } from "../values.ts";
import { warnOnce } from "../warnings.ts";
import { keptBody } from "./bodies.ts";
import { outlastVisitor } from "./outlast.ts";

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
 * const handler = pushed({ secret }, (mail, delivery) => console.log(mail, delivery.attempt));
 * const app = new Hono().post("/hooks/mail", handler);
 * console.log((await app.request("/hooks/mail", { method: "POST" })).status);
 * ```
 */
export function pushed<Data = unknown>(
  given: PushedOptions | ((c: Context) => PushedOptions | Promise<PushedOptions>),
  handler: (data: Data, delivery: PushedJob, c: Context) => unknown,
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
