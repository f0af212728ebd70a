import { decodeSecret, SECRET_FORM } from "../../../api/text/webhook-secret.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import { settles, systemClock } from "../clock.ts";
import { MufakatError } from "../errors.ts";
import { type FileContents, readFileText } from "../file-contents.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import type { Job } from "../queue/delivery.ts";
import { toHandlerFailure } from "../queue/failures.ts";
import { forgottenCommit, pushedAcks, type TransactionalAck } from "../queue/transactional-ack.ts";
import { readFunction, readHook, readObject } from "../values.ts";
import { pushHeaders as names } from "./headers.ts";
import { verifiedBody } from "./verify.ts";

export interface PushedJob extends Job {
  /** The queue's name. Like the delivery's other fields except `id` and `raw`, it is not covered by the signature. */
  readonly queue: string;
}

export interface PushedOptions {
  /** The secret that was given to `queue.push`. */
  readonly secret: FileContents | undefined;
  /** A second secret to accept during a rotation. */
  readonly previousSecret?: FileContents | undefined;
  /** Replaces `JSON.parse` for the message. */
  readonly parse?: ((text: string) => unknown) | undefined;
  /** Receives the handler's errors. Defaults to `console.error`. */
  readonly onError?: ((error: unknown, delivery: PushedJob) => unknown) | undefined;
}

export const pushedOptions: OptionReaders<PushedOptions> = {
  secret: readFileText,
  previousSecret: readFileText,
  parse: readHook,
  onError: readHook,
};

/** The handler's time limit ends at most this long before the node's, so that its failure still reaches the node. */
const MAX_MARGIN_MS = 2_000;

/**
 * Verifies a request that the cluster has pushed, runs the handler, and returns the response that acks or fails its
 * message.
 *
 * @example
 * ```ts
 * const secret = "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0";
 * const POST = (request: Request) => handlePush(request, { secret }, (mail) => console.log(mail));
 * console.log((await POST(new Request("https://shop.example/hooks/mail", { method: "POST" }))).status);
 * ```
 */
export function handlePush<Data = unknown>(
  request: Request,
  given: PushedOptions,
  handler: (data: Data, delivery: PushedJob) => unknown,
): Promise<Response> {
  return answerPush(request, given, handler);
}

/** @param mismatch explains a signature that does not match, if the secret is not the only possible cause */
export async function answerPush<Data>(
  request: Request,
  given: PushedOptions,
  handler: (data: Data, delivery: PushedJob) => unknown,
  mismatch?: string,
): Promise<Response> {
  const options = readOptions("handlePush", given, pushedOptions);
  const keys = keysOf(options);
  readFunction(handler, "The handler");
  if (typeof (readObject(request, "The request")["headers"] as Partial<Headers> | undefined)?.get !== "function") {
    throw new MufakatError("bad_request", "The request must be a Request of the Fetch API.");
  }
  if (request.bodyUsed)
    throw new MufakatError("bad_request", "The request's body has been read: pass request.clone().");
  const raw = await verifiedBody(request, keys, mismatch);
  if (typeof raw !== "string")
    return new Response(raw.message, { status: raw.status, headers: raw.status === 405 ? { Allow: "POST" } : {} });

  const delivery = new AbortController();
  const job = jobOf(request.headers, raw, delivery.signal);
  const answerMs = Math.min(Number(request.headers.get(names.timeoutMs)) || Infinity, limits.maxPushTimeoutMs);
  // Time out before the node does. It cannot tell a missing answer from an outage, so a message whose handler hangs
  // would otherwise never count as failed.
  const marginMs = Math.min(answerMs / 10, MAX_MARGIN_MS);
  const timeoutMs = answerMs - marginMs;
  const errorOf = (code: "job_timeout" | "delivery_lost", why: string): MufakatError =>
    new MufakatError(code, `Message ${job.id} of queue ${job.queue} ${why}.`);
  let stopTimer: (() => void) | undefined;
  const timedOut = new Promise<never>((_, reject) => {
    stopTimer = systemClock.after(timeoutMs, () => {
      const error = errorOf("job_timeout", `took longer than ${timeoutMs} ms`);
      reject(error);
      delivery.abort(error);
    });
  });
  const stopListening = onAbort(request.signal, () => {
    stopTimer?.();
    delivery.abort(errorOf("delivery_lost", "may be delivered again: the node has disconnected"));
  });
  const run = () => handler((options.parse ?? JSON.parse)(raw) as Data, job);
  try {
    return await Promise.race([timedOut, responseOf(run, job, request)]);
  } catch (error) {
    // oxlint-disable-next-line no-console -- without `onError`, the error has no other place to go
    const log = (thrown: unknown): void => console.error("mufakat: push of queue %s:", job.queue, thrown);
    const reported = new Promise((resolve) => resolve((options.onError ?? log)(error, job))).catch(log);
    stopTimer?.();
    // A platform may freeze the function after its answer, so `onError` gets a moment to finish first.
    await settles(systemClock, reported, marginMs / 2);
    return failureResponse(error);
  } finally {
    stopTimer?.();
    stopListening();
  }
}

/** Runs the handler. A 204 acks the message, so it must neither overtake nor replace a transaction's commit. */
async function responseOf(run: () => unknown, job: PushedJob, request: Request): Promise<Response> {
  const ack: TransactionalAck = { isHandled: false };
  pushedAcks.set(job, ack).set(request, ack);
  const result = await run();
  if (isErrorResponse(result)) return relayed(result);
  await ack.commit;
  const error = forgottenCommit(ack);
  if (error !== undefined) throw error;
  return new Response(null, { status: 204 });
}

/** @throws {MufakatError} which does not quote the secret */
export function keysOf({ secret = "", previousSecret }: PushedOptions): Uint8Array<ArrayBuffer>[] {
  return Object.entries({ secret, ...(previousSecret && { previousSecret }) }).map(([name, value]) => {
    const key = decodeSecret((value as string).trim());
    if (key === undefined)
      throw new MufakatError("bad_request", `${name} ${value === "" ? "is missing. It " : ""}must be ${SECRET_FORM}`);
    return key;
  });
}

function jobOf(headers: Headers, raw: string, signal: AbortSignal): PushedJob {
  const number = (name: string): number => Number(headers.get(name)) || 0;
  const text = (name: string): string | undefined =>
    new URLSearchParams(`v=${headers.get(name) ?? ""}`).get("v") || undefined;
  return {
    id: headers.get("webhook-id") ?? "",
    queue: text(names.queue) ?? "",
    attempt: number(names.attempt) || 1,
    failures: number(names.failures),
    isLastAttempt: headers.get(names.lastAttempt) === "true",
    group: text(names.group),
    topic: text(names.topic),
    key: text(names.key),
    priority: number(names.priority),
    publishedAtMs: number(names.publishedAtMs),
    raw,
    ackToken: headers.get(names.ackToken) ?? "",
    signal,
    stopSignal: signal,
  };
}

/** Some servers replace the global `Response`, so `instanceof` would miss one that `fetch` has made. */
function isErrorResponse(result: unknown): result is Response {
  const response = result as Partial<Response> | null | undefined;
  return response?.ok === false && typeof response.headers?.get === "function";
}

/**
 * Copies a handler's error response with only the retry and dead-letter headers. The other headers of a fetched
 * response may describe an encoding that its body no longer has.
 */
async function relayed(response: Response): Promise<Response> {
  const headers = ["retry-after", names.deadLetter, names.retryInMs].flatMap((name): [string, string][] => {
    const value = response.headers.get(name);
    return value === null ? [] : [[name, value]];
  });
  const body = await response.text().catch(() => "");
  // The node would take a 502 or 504 for a sign that this endpoint is down.
  const isKept = response.status === 503 || (response.status >= 400 && response.status < 500);
  return new Response(body, { status: isKept ? response.status : 500, headers });
}

/** Includes the error's text, so it must be sent only after the request's signature has been verified. */
function failureResponse(error: unknown): Response {
  const { reason, isFinal, delay } = toHandlerFailure(error, undefined);
  const headers: Record<string, string> = {};
  if (isFinal) headers[names.deadLetter] = "true";
  if (delay !== undefined) headers[names.retryInMs] = String(Math.round(delay * 1000));
  return new Response(reason, { status: 500, headers });
}
