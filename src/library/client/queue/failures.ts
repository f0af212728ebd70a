import { limits } from "../api/limits.ts";
import { brand } from "../brand.ts";
import { inRange } from "../errors.ts";
import { readOptions } from "../options.ts";
import { keepAsGiven, readNumber, wrongValue } from "../values.ts";

/**
 * A handler throws it to make its message a dead letter at once.
 *
 * @example
 * ```ts
 * cluster.queue<{ to?: string }>("mails").work((mail) => {
 *   if (mail.to === undefined) throw new DeadLetterError("The mail has no address.");
 * });
 * ```
 */
export class DeadLetterError extends Error {
  static {
    brand(this, "DeadLetterError");
  }
  override name = "DeadLetterError";
}

/**
 * A handler throws it to replace the queue's back-off with `delayMs`, up to 30 days. It counts as a failure. If
 * `delayMs` is NaN or absent, as after a missing `Retry-After` header, the back-off applies.
 *
 * @example
 * ```ts
 * cluster.queue("mails").work(() => {
 *   throw new RetryLaterError("The mail server is busy.", { delayMs: 60_000 });
 * });
 * ```
 */
export class RetryLaterError extends Error {
  static {
    brand(this, "RetryLaterError");
  }
  override name = "RetryLaterError";
  readonly delayMs: number;

  constructor(message: string, options: { readonly delayMs: number; readonly cause?: unknown }) {
    super(message, options);
    if (options === undefined && (typeof message === "number" || Object.hasOwn(Object(message), "delayMs"))) {
      throw wrongValue("The first argument of RetryLaterError", "a message, followed by { delayMs }", message);
    }
    this.delayMs = readOptions("RetryLaterError", options, { delayMs: readDelay, cause: keepAsGiven }).delayMs ?? NaN;
  }
}

/** A negative delay counts as 0, because it is the distance to a time that has just passed. */
function readDelay(value: unknown, name: string): number {
  return Number.isNaN(value) ? NaN : inRange(name, Math.max(0, readNumber(value, name)), 0, limits.maxDelayMs);
}

/** What the worker reads from a thrown value. */
interface HandlerFailure {
  reason: string;
  /** The value or one of its causes says that something was aborted or closed. */
  isAbort?: boolean;
  isFinal?: true;
  /** The delay before the next delivery, in seconds. */
  delay?: number;
}

type Thrown = Partial<AggregateError> & { readonly code?: string };

/** The most causes that are read from one error. The limit is needed because causes may form a cycle. */
const MAX_CAUSES = 8;

/** @param signal if the handler threw this signal's reason, that counts as an abort, whatever the reason is */
export function toHandlerFailure(thrown: unknown, signal: AbortSignal | undefined): HandlerFailure {
  const causes = [thrown] as (Thrown | undefined)[];
  const failure: HandlerFailure = { reason: "" };
  try {
    for (const cause of causes) {
      const text = describeThrown(cause);
      if (!failure.reason.includes(text)) failure.reason += `${failure.reason && ": "}${text}`;
      // ERR_CANCELED is the code of axios.
      failure.isAbort ||= cause?.name === "AbortError" || /^(aborted|closed|ERR_CANCELED)$/.test(cause?.code ?? "");
      failure.isAbort ||= signal?.aborted === true && cause === signal.reason;
      const inner = [cause?.cause ?? [], cause?.errors ?? []].flat() as Thrown[];
      causes.push(...inner.slice(0, MAX_CAUSES - causes.length));
    }
  } catch {
    // Keep the reason collected so far. A getter can throw, and so does `JSON.stringify` for an object with a cycle.
  }
  failure.reason = failure.reason.slice(0, limits.maxReasonBytes) || "The handler threw a value without text.";
  if (thrown instanceof DeadLetterError) return { reason: failure.reason, isFinal: true };
  // A nack with an invalid delay would be refused, and that would end the worker.
  const delayMs = thrown instanceof RetryLaterError ? Math.max(0, thrown.delayMs) : NaN;
  if (delayMs >= 0) failure.delay = Math.min(delayMs, limits.maxDelayMs) / 1000;
  return failure;
}

/** Avoids `instanceof`, because an error from another realm, as under Jest, is not an instance of `Error`. */
function describeThrown(value: Thrown | undefined): string {
  const text: unknown = value?.message || (value?.stack ? (value.code ?? value.name) : value);
  return typeof text === "object" ? JSON.stringify(text) : String(text as string);
}
