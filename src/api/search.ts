/** The conditions that searches of jobs and of messages share. */
import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { utf8Length } from "../core/kernel/utf8.ts";
import type { ContentFilter } from "../core/search/fields.ts";
import { AnyJson } from "./json-text.ts";
import { integer, text } from "./names.ts";

const SearchText = text(limits.maxSearchTextBytes);
const decoder = new TextDecoder();

/** The latest time accepted, in the year 5138. A larger number is probably in microseconds. */
const MAX_WALL_MS = 99_999_999_999_999;
/** The earliest time accepted, in the year 1973. A smaller number, other than 0, is probably in seconds. */
const MIN_WALL_MS = 100_000_000_000;
const wallTimeError = "must be a time in milliseconds since 1970";
export const WallTime = integer(0, MAX_WALL_MS, wallTimeError).refine((ms) => ms === 0 || ms >= MIN_WALL_MS, {
  error: `${wallTimeError}, and not in seconds`,
});

/** Yields a string's content, or the JSON text of another scalar, so that a large number keeps its digits. */
const Scalar = AnyJson.transform(({ bytes }, context) => {
  const source = decoder.decode(bytes).trim();
  const value = source.startsWith('"') ? (JSON.parse(source) as string) : source;
  if (!/^[[{]/.test(source) && value.isWellFormed() && utf8Length(value) <= limits.maxSearchTextBytes) return value;
  const message = `must be a string of at most ${limits.maxSearchTextBytes} bytes, a number, true, false or null`;
  context.issues.push({ code: "custom", message, input: source });
  return z.NEVER;
});

/**
 * An operation with these inputs must declare `payload: { member: "value" }`, and refine its input with {@link
 * checkFilter}.
 */
export const filterInputs = {
  /**
   * Matches an item that has this id, or has this text in its data, its job name or its last error. The error of a job
   * that has since completed is not searched.
   */
  anywhere: SearchText.optional(),
  /** Matches an item whose data contains this text. Letter case is ignored. */
  text: SearchText.optional(),
  /** A dotted path into the data, such as `customer.id`. A list matches if one of its elements does. */
  field: SearchText.optional(),
  /** The exact value of `field`. The number 7 and the string "7" match alike. */
  value: Scalar.optional(),
  /** Matches an item whose last failure reason contains this text. Letter case is ignored. */
  error: SearchText.optional(),
  /** Selects the failures of one error group. Pass the group's `error` from {@link ErrorGroups}. */
  error_group: z
    .string({ error: "must be the `error` of a group" })
    .refine((group) => group.isWellFormed() && utf8Length(group) <= limits.maxSearchTextBytes, {
      error: "must be the `error` of a group",
    })
    .optional(),
  since_ms: WallTime.optional(),
  until_ms: WallTime.optional(),
};
export type FilterInput = z.output<z.ZodObject<typeof filterInputs>>;

/** Rejects JSONPath syntax such as `$.items[0]`, which would otherwise silently match nothing. */
export function isDottedPath(path: string): boolean {
  return !path.split(".").includes("") && !/^\$\.|\[(\d*|\*)\]/.test(path);
}

/** Refuses invalid combinations of conditions. Pass it to `superRefine`. */
export function checkFilter({ field, value, since_ms, until_ms }: FilterInput, context: z.RefinementCtx): void {
  const refuse = (name: string, message: string): void => context.addIssue({ code: "custom", path: [name], message });
  if (field !== undefined && value === undefined) refuse("value", "is required with `field`");
  // Many languages send null for an unset field, so a null `value` without a `field` is not an error.
  if (field === undefined && value !== undefined && value !== "null") refuse("field", "is required with `value`");
  if (field !== undefined && !isDottedPath(field)) refuse("field", "must be a dotted path, such as items.0.sku");
  if ((since_ms ?? 0) > (until_ms ?? Infinity)) refuse("until_ms", "must not be before `since_ms`");
}

const CONDITIONS = ["anywhere", "text", "field", "error", "error_group", "since_ms", "until_ms"] as const;

/**
 * Adds the names of the conditions that are set, for the `transform` of a bulk action. The audit log records these
 * names but not the values, which may be the very personal data that the action removes. A time of 0 counts as unset,
 * because some languages send 0 for an unset field.
 */
export function withConditions<Input extends FilterInput>(input: Input): Input & { conditions: string[] } {
  return { ...input, conditions: CONDITIONS.filter((name) => input[name] !== undefined && input[name] !== 0) };
}

/**
 * Whether the filter has a condition on errors. A removal then defaults to the failed items, because an item in another
 * state may have had the error once and be about to succeed.
 */
export function selectsByError({ error, error_group }: FilterInput): boolean {
  return error !== undefined || error_group !== undefined;
}

export function toContentFilter(input: FilterInput): ContentFilter {
  const { field: path, value = "" } = input;
  return {
    anywhere: input.anywhere,
    text: input.text,
    field: path === undefined ? undefined : { path, value },
    error: input.error,
    errorGroup: input.error_group,
    sinceMs: input.since_ms,
    untilMs: input.until_ms,
  };
}

export const SearchOrder = z.enum(["oldest", "newest"], { error: 'must be "oldest" or "newest"' });

/** The reply fields with which a client continues a search. Each request examines only a bounded number of items. */
export const searchProgress = {
  /** The items that this request has examined. */
  scanned: z.int(),
  /** Repeat the request with this as `after` until it is absent. It can be present even if the reply has no matches. */
  next: z.string().optional(),
};

/** The reply field that links the dry run of a bulk action to its real run. */
export const dryRunStart = {
  /**
   * Present after a dry run. Pass it as `after` to the real run, which then skips the items that have arrived since the
   * dry run began.
   */
  start: z.string().optional(),
};

/** The failures among the examined items, grouped by the first line of their reason. The largest group comes first. */
export const ErrorGroups = z
  .array(
    z.strictObject({
      /**
       * The first line of the reason. Ids, numbers, addresses and times are masked, but ports and codes are not. Pass it as
       * `error_group` to select these failures.
       */
      error: z.string(),
      count: z.int(),
      /** The id of one job or message in the group. */
      example: z.string(),
      /** When the group's first and last items failed permanently, if that is known. */
      first_at_ms: z.int().optional(),
      last_at_ms: z.int().optional(),
    }),
  )
  .readonly();
