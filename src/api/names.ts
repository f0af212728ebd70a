import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { utf8Length } from "../core/kernel/utf8.ts";

/** Turns a "must be …" error message into a field description. */
function described(error: string): string {
  return error.replace(/^must be (an? )?/, "").replace(/^./, (letter) => letter.toUpperCase());
}

/** Text of 1 to `maxBytes` bytes of UTF-8. A lone surrogate has no UTF-8 and would collide with U+FFFD in the log. */
export function text(maxBytes: number) {
  const error = `must be text of 1 to ${maxBytes} bytes of UTF-8`;
  // A UTF-16 unit is at most three bytes of UTF-8, so short strings need no byte count.
  return z
    .string({ error })
    .refine(
      (value) =>
        value.length > 0 && value.isWellFormed() && (value.length * 3 <= maxBytes || utf8Length(value) <= maxBytes),
      {
        error,
      },
    )
    .meta({ description: described(error), minLength: 1, maxLength: maxBytes });
}

/** A lock's or resource's name. */
export const Name = text(limits.maxNameBytes);
const SHOWN_CHARACTERS = 64;
/** Quotes and truncates a name for use in a message. */
export function shownName(name: string): string {
  return JSON.stringify(name.length > SHOWN_CHARACTERS ? `${name.slice(0, SHOWN_CHARACTERS)}…` : name);
}
/** An owner name. Requests that give the same name act as one lock holder, on any node, without opening a session. */
export const Owner = text(limits.maxOwnerBytes);
/** A session id from `sessions.open`, or the `session` of a grant. */
export const SessionId = text(limits.maxNameBytes + 16);
/** Parses a session's public name into its number. */
export const SessionName = z
  .string()
  .regex(/^session-\d{1,15}(@|$)/, { error: "must be the name of a session, such as session-7" })
  .transform((name) => Number.parseInt(name.slice("session-".length), 10));
const valueError = `must be text of at most ${limits.maxValueBytes} bytes of UTF-8`;
/** The value that an exclusive holder publishes. It may be empty. */
export const Value = z
  .string({ error: valueError })
  .refine((value) => value.isWellFormed() && utf8Length(value) <= limits.maxValueBytes, { error: valueError })
  .meta({ description: described(valueError), maxLength: limits.maxValueBytes });
export const LockType = z.enum(["exclusive", "shared"], { error: 'must be "exclusive" or "shared"' });
/** A `linearizable` read costs a round trip to a majority; a `local` read may be stale (rule Q3). */
export const Consistency = z.enum(["linearizable", "local"], { error: 'must be "linearizable" or "local"' });

/** Allows twenty decimal places, which is enough for a float as any language prints it. */
const decimal = /^\d{1,9}(\.\d{1,20})?$/;

/**
 * Converts decimal seconds, given as a JSON number or a string of digits, to integer ms.
 *
 * The range is checked first. The value is then rounded up, so that no lease is shorter than requested and no wait
 * becomes zero. Floating-point noise below a microsecond is ignored: 0.07 s is 70 ms.
 */
export function duration(minMs: number, maxMs: number) {
  const error = `must be a decimal number of seconds from ${minMs / 1000} to ${maxMs / 1000}`;
  const seconds = z.union([z.number({ error }), z.string({ error })], { error }).meta({
    description: "Seconds, optionally with a fraction",
    type: "number",
    minimum: minMs / 1000,
    maximum: maxMs / 1000,
  });
  return seconds.transform((value, context) => {
    const seconds = typeof value === "number" ? value : decimal.test(value) ? Number(value) : Number.NaN;
    const ms = Math.ceil(Math.round(seconds * 1e6) / 1e3);
    // This form of the comparison also rejects NaN.
    if (seconds * 1000 >= minMs && seconds * 1000 <= maxMs) return ms + 0; // JSON has -0.
    context.issues.push({ code: "custom", message: error, input: value });
    return z.NEVER;
  });
}

/** How long a hold or session lives without being renewed. */
export const Ttl = duration(limits.minTtlMs, limits.maxTtlMs);
/** How long to wait for a lock; 0 does not wait. */
export const Wait = duration(0, limits.maxWaitMs);
export const defaultTtlMs = 30_000;
export const defaultWaitMs = 10_000;

/** An integer, as a JSON number or plain digits in a string. */
export function integer(min: number, max: number, error = `must be an integer from ${min} to ${max}`) {
  const digits = z
    .union([z.number({ error }), z.string({ error })], { error })
    .meta({ type: "integer", minimum: min, maximum: max });
  return digits.transform((value, context) => {
    const number = typeof value === "number" ? value : /^\d{1,16}$/.test(value) ? Number(value) : Number.NaN;
    if (Number.isSafeInteger(number) && number >= min && number <= max) return number + 0; // JSON has -0.
    context.issues.push({ code: "custom", message: error, input: value });
    return z.NEVER;
  });
}

/** How many permits of a semaphore a request asks for. */
export const Permits = integer(1, limits.maxPermits);
/** The total number of permits of a semaphore. */
export const PermitLimit = integer(
  1,
  limits.maxPermits,
  `must be the semaphore's total number of permits, from 1 to ${limits.maxPermits}`,
);
/** A lock's revision, as shown by `GET /lock/:name`. */
export const Revision = integer(0, Number.MAX_SAFE_INTEGER);
export const FencingToken = integer(1, Number.MAX_SAFE_INTEGER);
export const PageLimit = integer(1, 1000);
/** A name prefix or page cursor. It is only compared by code unit, so it may be empty or end mid-character. */
export const NamePart = z
  .string()
  .max(limits.maxNameBytes, { error: `must be at most ${limits.maxNameBytes} characters` });
/** A boolean that also accepts 0, 1 and their string forms, because a URL's query string has only text. */
export const Switch = z
  .union([z.boolean(), z.enum(["0", "1", "true", "false"]), z.literal([0, 1])], { error: "must be true or false" })
  .meta({ type: "boolean" })
  .transform((value) => value === true || value === 1 || value === "1" || value === "true");

/** An optional field may be `null`, unless its schema gives this message for that. */
export const NULL_VERSION_ERROR = `must not be null: leave it out, or send "none" if the key must not exist`;

/** The principal of a request: a session, an owner name or neither (rule L1). */
export const identity = { owner: Owner.optional(), session: SessionId.optional() };

/** The principal and the TTL of its hold. The TTL defaults to 30 s, or to the session's TTL. */
export const leaseholder = { ...identity, ttl: Ttl.optional() };

/** For `refine`: a request has at most one principal. */
export const oneIdentity = {
  check: (input: { readonly owner?: string | undefined; readonly session?: string | undefined }) =>
    input.owner === undefined || input.session === undefined,
  params: { error: "`session` and `owner` are mutually exclusive", path: ["session"] },
};

/** For `refine`: a hold has either its session's TTL or its own. */
export const oneLease = {
  check: (input: { readonly ttl?: number | undefined; readonly session?: string | undefined }) =>
    input.ttl === undefined || input.session === undefined,
  params: {
    error: "`ttl` and `session` are mutually exclusive: a session's holds expire with the session",
    path: ["ttl"],
  },
};
