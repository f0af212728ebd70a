import type { Context, Handler } from "hono";
import { readOptions } from "../options.ts";
import { handlePush, keysOf, type PushedJob, type PushedOptions, pushedOptions } from "../push/handle.ts";
import { readFunction } from "../values.ts";
import { outlastVisitor } from "./outlast.ts";

/**
 * A route for the messages that `queue.push` sends. It verifies each request, and acks the message if the handler returns.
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
    const { raw } = c.req;
    const { method, headers, signal } = raw;
    // Hono keeps a body that earlier middleware has read.
    const request = raw.bodyUsed ? new Request(raw.url, { method, headers, signal, body: await c.req.text() }) : raw;
    return handlePush<Data>(request, options, (data, job) => handler(data, job, c));
  };
  return (c) => {
    const answered = answer(c);
    outlastVisitor(c, answered);
    return answered;
  };
}
