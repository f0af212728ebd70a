/** The parts that the operations on stores share. */
import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { utf8Length } from "../../core/kernel/utf8.ts";
import { duration, integer, Name, NULL_VERSION_ERROR, Switch, text } from "../names.ts";
import { numberedErrors, readErrors } from "../queues/fields.ts";

export const StoreName = Name;
export const Key = text(limits.maxStoreKeyBytes).refine((key) => key !== "." && key !== "..", {
  error: "must not be . or .., which no URL can name",
});

const boundError = `must be text of at most ${limits.maxStoreKeyBytes} bytes of UTF-8`;
/** A prefix of keys, or a bound of a listing. It may be empty. */
export const KeyPart = z
  .string({ error: boundError })
  .refine((part) => part.isWellFormed() && utf8Length(part) <= limits.maxStoreKeyBytes, { error: boundError })
  .meta({ maxLength: limits.maxStoreKeyBytes });

function versionNumber(pattern: RegExp, error: string, nullError: string = error) {
  return z
    .string({ error: ({ input }) => (input === null ? nullError : error) })
    .regex(pattern, { error })
    .transform((version, context) => {
      const number = version === "none" ? 0 : Number(version);
      if (Number.isSafeInteger(number)) return number;
      context.issues.push({ code: "custom", message: error, input: version });
      return z.NEVER;
    });
}

/** Yields 0 for `none`. A `null` is most likely the version of a missing entry, so it must not drop the condition. */
export const Version = versionNumber(
  /^(none|[1-9]\d{0,15})$/,
  `must be a key's version, as a string, or "none"`,
  NULL_VERSION_ERROR,
);
export const Position = versionNumber(/^\d{1,16}$/, "must be the `next` of an earlier reply, as a string");

export const KeyTtl = duration(1, limits.maxStoreTtlMs);

const wholeError = `must be an integer from ${Number.MIN_SAFE_INTEGER} to ${Number.MAX_SAFE_INTEGER}`;
const WholeNumber = z
  .union(
    [
      z.int({ error: wholeError }),
      z
        .string()
        .regex(/^-?\d{1,16}$/)
        .transform(Number)
        .pipe(z.int({ error: wholeError })),
    ],
    { error: wholeError },
  )
  .meta({ type: "integer" });

export const setOptions = {
  /** The key expires after this long. Without it, the key does not expire, even if it had a TTL before. */
  ttl: KeyTtl.optional(),
  /** An existing key keeps its expiry, and `ttl` applies only to a new one. */
  keep_ttl: Switch.optional(),
  /** The version that the key must have, or `none` if it must not exist. */
  if_version: Version.optional(),
};

export const incrementOptions = {
  /** A missing key counts as 0. */
  by: WholeNumber.default(1),
  /** The inclusive bounds of the result. */
  min: WholeNumber.optional(),
  max: WholeNumber.optional(),
  /** Applies only if the increment creates the key. */
  ttl: KeyTtl.optional(),
};
/** For `refine`. */
export const orderedBounds = {
  check: ({ min, max }: { readonly min?: number | undefined; readonly max?: number | undefined }): boolean =>
    min === undefined || max === undefined || min <= max,
  params: { error: "must not be below `min`", path: ["max"] },
};

export const ReadLimit = integer(1, limits.maxStoreReadKeys);

export const entry = {
  key: z.string(),
  value: z.unknown(),
  version: z.string(),
  /** Absent if the key does not expire. */
  expires_in_ms: z.int().optional(),
};

export const ofStore = { scope: "stores", names: ({ store }: { readonly store: string }) => [store] } as const;

/** What the declarations of all reads of one store have in common. */
export const storeRead = {
  errors: [...readErrors, "feature_level"],
  access: { role: "reader", ...ofStore },
  retry: "read",
  audit: false,
} as const;

/** Likewise for writes. Their input must include `numbered`. */
export const storeChange = {
  errors: numberedErrors,
  access: { role: "writer", ...ofStore },
  retry: "request_id",
  overwrites: true,
  audit: false,
} as const;
