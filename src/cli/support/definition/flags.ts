/** Flag definitions and parsers that commands share. */
import type { z } from "zod";
import { shownName } from "../../../api/names.ts";
import { durationMsOf, UNITS_HINT } from "../../../api/text/duration.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { checkName } from "../../../node/settings/addresses.ts";
import { kebabCase } from "../../../node/settings/setting.ts";

export interface Argument {
  readonly brief: string;
  readonly placeholder: string;
  /** Without a parser, the command gets the argument as a string. */
  readonly parse?: (input: string) => unknown;
  readonly optional?: boolean;
  /**
   * The minimum number of values. Setting it makes the argument repeatable; the command must have no other argument.
   */
  readonly atLeast?: number;
}

/** A command's flags by camelCase name. The functions below create the definitions. */
export type FlagDefinitions = Readonly<Record<string, { readonly kind: string; readonly placeholder?: string }>>;

/** The flags that say how to reach a cluster. */
export interface TargetFlags {
  readonly url?: string | undefined;
  readonly ca?: string | undefined;
  readonly tokenFile?: string | undefined;
}

export function switchFlag(brief: string) {
  return { kind: "boolean", default: false, withNegated: false, brief } as const;
}

export const urlFlag = textFlag("Address of the one node to check (default http://127.0.0.1:8001)", "URL");
export const urlsFlag = textFlag("Comma-separated node addresses (default http://127.0.0.1:8001)", "URL,URL…");

export const caFlag = textFlag("CA certificate for https, such as ca.pem (or MUFAKAT_CA)", "FILE");
export const tokenFileFlag = textFlag("File with an access token (or MUFAKAT_TOKEN_FILE, MUFAKAT_TOKEN)", "FILE");

export const clusterFlags = { url: urlsFlag, ca: caFlag, tokenFile: tokenFileFlag } as const;

/** @param parse throws {@link StartError}, which exits with 64 */
export function requiredFlag<Value>(brief: string, placeholder: string, parse: (input: string) => Value) {
  return { kind: "parsed", parse, brief, placeholder } as const;
}

export function optionalFlag<Value>(brief: string, placeholder: string, parse: (input: string) => Value) {
  return { ...requiredFlag(brief, placeholder, parse), optional: true } as const;
}

/** @param fallback the input to parse if the flag is not given */
export function defaultedFlag<Value>(
  brief: string,
  placeholder: string,
  parse: (input: string) => Value,
  fallback: string,
) {
  return { ...requiredFlag(brief, placeholder, parse), default: fallback } as const;
}

/** An optional, unvalidated flag. Its value is checked later, by the code that also checks its environment variable. */
export function textFlag(brief: string, placeholder: string) {
  return optionalFlag(brief, placeholder, String);
}

/** An optional flag for the name of a node or a cluster. */
export function nameFlag(flag: `--${string}`, brief: string, placeholder: string) {
  return optionalFlag(brief, placeholder, (input) => checkName(input, flag));
}

/**
 * Defines an optional flag for a field of an API operation. An invalid value exits with 64 and names the flag, before
 * any request is sent.
 *
 * @param fields the operation, or a schema; its field `dedupe_id` becomes `--dedupe-id`
 */
export function fieldFlag<Shape extends z.core.$ZodLooseShape>(
  fields: Fields<Shape>,
  field: keyof Shape & string,
  brief: string,
  placeholder: string,
) {
  return optionalFlag(
    brief,
    placeholder,
    fieldParser(flagOfField(field), () => schemaOf(fields, field)),
  );
}

type Fields<Shape extends z.core.$ZodLooseShape> = z.ZodObject<Shape> | { readonly input: z.ZodObject<Shape> };

/** Reading an operation's input builds it, so call this only for a flag that was given. */
function schemaOf<Shape extends z.core.$ZodLooseShape>(fields: Fields<Shape>, field: keyof Shape): z.core.SomeType {
  return ("input" in fields ? fields.input : fields).shape[field];
}

function flagOfField(field: string): string {
  return `--${kebabCase(field).replaceAll("_", "-")}`;
}

/** A {@link fieldFlag} for a count. With the placeholder SECONDS, it is for a duration, which may have units. */
export function numberFlag<Shape extends z.core.$ZodLooseShape>(...definition: Parameters<typeof fieldFlag<Shape>>) {
  const [fields, field, , placeholder] = definition;
  const flag = fieldFlag(...definition);
  const parse =
    placeholder === "SECONDS"
      ? secondsParser(flagOfField(field), () => schemaOf(fields, field))
      : (input: string): number => Number(flag.parse(input));
  return { ...flag, parse } as const;
}

/** The API takes plain seconds, so a duration with units is converted before the field's schema checks its range. */
function secondsParser(flag: string, field: () => z.core.SomeType): (input: string) => number {
  return (input) => {
    const ms = durationMsOf(input);
    const seconds = ms === undefined ? input : ms / 1000;
    const refused = (field() as z.ZodType).safeParse(seconds).error?.issues[0]?.message;
    if (refused === undefined) return Number(seconds);
    throw new StartError(`${flag} ${refused}, not ${shownName(input)}. ${UNITS_HINT}`);
  };
}

/** Returns a parser for a whole number, which throws {@link StartError}. */
export function integerBetween(flag: string, minimum: number, maximum: number): (input: string) => number {
  return (input) => {
    const number = /^\d{1,9}$/.test(input) ? Number(input) : Number.NaN;
    if (number >= minimum && number <= maximum) return number;
    throw new StartError(`${flag} must be a whole number from ${minimum} to ${maximum}, not "${input}".`);
  };
}

/** Validates a positional argument, or a flag that is not named after its field, against the field's schema. */
export function fieldParser(name: string, field: () => z.core.SomeType): (input: string) => string {
  return (input) => {
    const refused = (field() as z.ZodType).safeParse(input).error?.issues[0]?.message;
    if (refused === undefined) return input;
    throw new StartError(`${name} ${refused}, not ${shownName(input)}.`);
  };
}

/**
 * Returns a parser that converts decimal seconds, or a duration with units, to milliseconds, or throws {@link
 * StartError}.
 */
export function secondsBetween(flag: string, minimum: number, maximum: number): (input: string) => number {
  return (input) => {
    const ms = durationMsOf(/^\d+(\.\d+)?$/.test(input) ? `${input}s` : input) ?? Number.NaN;
    if (ms >= minimum * 1000 && ms <= maximum * 1000) return Math.ceil(ms);
    throw new StartError(
      `${flag} must be a number of seconds from ${minimum} to ${maximum}, not "${input}". ${UNITS_HINT}`,
    );
  };
}

/** `up` starts its nodes with this flag, and `demo` starts `up` with it. */
export const supervisedFlag = {
  kind: "boolean",
  default: false,
  hidden: true,
  brief: "Also stop when standard input closes",
} as const;
