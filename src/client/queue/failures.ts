import { limits } from "../api/limits.ts";
import { checkOptions } from "../options.ts";

/** What an error asks of its message's nack. The delay is in seconds. */
export interface Verdict {
  readonly dead_letter?: true;
  readonly delay?: number | undefined;
}

/** Unlike `instanceof`, it also recognises the errors of another copy of this package, such as its CommonJS build. */
const VERDICT = Symbol.for("mufakat.verdict");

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
  override name = "DeadLetterError";

  constructor(message?: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    setVerdict(this, { dead_letter: true });
  }
}

/**
 * A handler throws it to replace the queue's back-off with `delayMs`, up to 30 days. It counts as a failure. If `delayMs`
 * is not a number, as after a missing `Retry-After` header, the back-off applies.
 *
 * @example
 * ```ts
 * cluster.queue("mails").work(() => {
 *   throw new RetryLaterError("The mail server is busy.", { delayMs: 60_000 });
 * });
 * ```
 */
export class RetryLaterError extends Error {
  override name = "RetryLaterError";
  readonly delayMs: number;

  constructor(message: string, options: { readonly delayMs: number; readonly cause?: unknown }) {
    super(message, options);
    checkOptions("RetryLaterError", options, { delayMs: 1, cause: 1 });
    this.delayMs = options?.delayMs;
    // A nack with an invalid delay would be refused, and that would end the worker.
    const delay = Math.min(Math.max(0, Number(this.delayMs ?? NaN)), limits.maxDelayMs) / 1000;
    setVerdict(this, { delay: Number.isNaN(delay) ? undefined : delay });
  }
}

function setVerdict(error: Error, value: Verdict): void {
  Object.defineProperty(error, VERDICT, { value });
}

/** What the worker reads from a thrown value. */
export interface Failure {
  readonly reason: string;
  readonly verdict: Verdict | undefined;
  /** The value or one of its causes says that something was aborted or closed. */
  readonly isAbort: boolean;
}

type Thrown = Partial<AggregateError> & { readonly code?: string; readonly [VERDICT]?: Verdict };

/** Ends the walk through causes, which may form a cycle. */
const MAX_CAUSES = 8;

/** Never throws. @param signal its reason counts as an abort, whatever the user has made it */
export function failureOf(thrown: unknown, signal: AbortSignal | undefined): Failure {
  const causes = [thrown] as (Thrown | undefined)[];
  let reason = "";
  let verdict: Verdict | undefined;
  let isAbort = false;
  try {
    verdict = causes[0]?.[VERDICT];
    for (const cause of causes) {
      const text = textOf(cause);
      if (!reason.includes(text)) reason += reason === "" ? text : `: ${text}`;
      // ERR_CANCELED is the code of axios.
      isAbort ||= cause?.name === "AbortError" || /^(aborted|closed|ERR_CANCELED)$/.test(cause?.code ?? "");
      isAbort ||= signal?.aborted === true && cause === signal.reason;
      const inner = [cause?.cause, cause?.errors].flat().filter((each) => each !== undefined && each !== null);
      causes.push(...inner.slice(0, MAX_CAUSES - causes.length));
    }
  } catch {
    // A getter can throw, and an object with a cycle has no JSON.
  }
  return {
    reason: reason.slice(0, limits.maxReasonBytes) || "The handler threw a value without text.",
    verdict,
    isAbort,
  };
}

/** It does not use `instanceof`, because an error of another realm, as under Jest, is no instance of `Error`. */
function textOf(value: Thrown | undefined): string {
  const text: unknown = value?.message || (value?.stack ? (value.code ?? value.name) : value);
  return typeof text === "object" ? JSON.stringify(text) : String(text as string);
}
