import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { decodeSecret, SECRET_FORM } from "../text/webhook-secret.ts";
import { duration, integer } from "../names.ts";
import { operation } from "../operation.ts";
import { confirmed, numbered, numberedErrors, QueueName, readErrors } from "./fields.ts";

// The error messages in this file must not quote the input, because each of these fields can hold a secret.

const urlError = `must be an http or https URL of at most ${limits.maxPushUrlBytes} bytes`;
const Url = z.string({ error: urlError }).transform((value, context) => {
  const url = URL.canParse(value) ? new URL(value) : undefined;
  if (url !== undefined) url.hash = "";
  if (url !== undefined && /^https?:$/.test(url.protocol) && url.href.length <= limits.maxPushUrlBytes) return url.href;
  context.issues.push({ code: "custom", message: urlError, input: undefined });
  return z.NEVER;
});

const secretError = `must be ${SECRET_FORM}`;
/** Trimmed, because a secret that was read from a file usually ends in a newline. */
const Secret = z
  .string({ error: secretError })
  .transform((value) => value.trim())
  .refine((value) => decodeSecret(value) !== undefined, { error: secretError });

/** The headers that the node sets itself to frame or sign the request. A user cannot set them. */
const OWN_HEADER =
  /^(host|connection|keep-alive|upgrade|expect|te|trailer|transfer-encoding|accept-encoding|traceparent|(content|webhook|mufakat)-.*)$/;

const Headers = z
  .record(z.string(), z.string({ error: "must be text" }), { error: "must be an object of names and values" })
  .transform((given, context) => {
    const headers = Object.entries(given)
      .map(([name, value]) => ({ name: name.toLowerCase(), value: value.trim() }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const message = faultOf(headers);
    if (message === undefined) return headers;
    context.issues.push({ code: "custom", message, input: undefined });
    return z.NEVER;
  });

function faultOf(headers: readonly { readonly name: string; readonly value: string }[]): string | undefined {
  const bytes = headers.reduce((sum, { name, value }) => sum + name.length + value.length, 0);
  if (headers.length > limits.maxPushHeaders || bytes > limits.maxPushHeaderBytes)
    return `must be at most ${limits.maxPushHeaders} headers with ${limits.maxPushHeaderBytes} bytes in all`;
  if (headers.some(({ name }) => !/^[\w!#$%&'*+.^`|~-]+$/.test(name))) return "has a name that HTTP does not allow";
  if (new Set(headers.map(({ name }) => name)).size < headers.length) return "has a name twice";
  const odd = headers.find(({ value }) => !/^[ -~]*$/.test(value));
  if (odd !== undefined) return `the value of ${odd.name} must be printable ASCII`;
  const own = headers.find(({ name }) => OWN_HEADER.test(name));
  return own && `${own.name} is set by the cluster`;
}

/**
 * `throttled`: the endpoint has asked for a pause. `down`: the cluster probes the endpoint with one message at a time.
 * `failing`: the endpoint's last three answers were failures.
 */
export const PushState = z.enum(["working", "throttled", "down", "failing"]);

const shown = {
  /** The URL without its credentials and query. */
  target: z.string(),
  concurrency: z.int(),
  timeout_ms: z.int(),
  /**
   * How many unanswered requests a message may have before they count as failed deliveries. Present only if it was set.
   */
  free_misses: z.int().optional(),
};
const access = { scope: "queues", names: ({ queue }: { readonly queue: string }) => [queue] } as const;

export const setPush = operation({
  name: "queues.setPush",
  summary: "Make the cluster POST each message to a URL. It replaces the queue's whole earlier push.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      url: Url,
      /** The key for signing the requests, according to the Standard Webhooks specification. */
      secret: Secret,
      /** Adds a second signature during a rotation. */
      previous_secret: Secret.optional(),
      headers: Headers.optional(),
      /** The maximum number of concurrent requests to the endpoint, from all nodes together. */
      concurrency: integer(1, limits.maxPushConcurrency).default(10),
      /** How long the endpoint may take to answer. */
      request_timeout: duration(limits.minPushTimeoutMs, limits.maxPushTimeoutMs).default(30_000),
      /**
       * How many unanswered requests ("misses") a message may have before further ones count as failed deliveries. A miss
       * that took 10 s counts twice. The default is 7 for timeouts, and 20 for the other kinds.
       */
      free_misses: integer(0, limits.maxFreeMisses).optional(),
      ...numbered,
    }),
  output: () => z.strictObject({ status: z.enum(["changed", "unchanged"]), ...confirmed, ...shown }),
  errors: ["push_not_allowed", ...numberedErrors],
  // This needs an operator, because a push sends the queue's data elsewhere and outlives the token that set it.
  access: { role: "operator", ...access },
  retry: "request_id",
  overwrites: true,
  audit: ["queue", "status", "target"],
});

export const readPush = operation({
  name: "queues.push",
  summary: "Get a queue's push and the state of its endpoint, without secrets.",
  input: () => z.strictObject({ queue: QueueName }),
  output: () =>
    z.strictObject({
      ...confirmed,
      push: z
        .strictObject({
          ...shown,
          state: PushState,
          /** When the state last changed, other than between `throttled` and `down`. */
          since_ms: z.int(),
          in_flight: z.int(),
          last_failure: z.strictObject({ at_ms: z.int(), reason: z.string() }).nullable(),
        })
        .nullable(),
    }),
  errors: readErrors,
  access: { role: "reader", ...access },
  retry: "read",
  audit: false,
});

export const stopPush = operation({
  name: "queues.stopPush",
  summary: "Stop pushing. The messages stay in the queue, and the requests under way may still finish.",
  input: () => z.strictObject({ queue: QueueName, ...numbered }),
  output: () => z.strictObject({ status: z.enum(["stopped", "absent"]), ...confirmed }),
  errors: numberedErrors,
  access: { role: "operator", ...access },
  retry: "request_id",
  overwrites: true,
  audit: ["queue", "status"],
});
