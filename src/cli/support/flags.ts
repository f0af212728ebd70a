/** Flag definitions and parsers that commands share. */
import type { z } from "zod";
import { shownName } from "../../api/names.ts";
import { StartError } from "../../kernel/start-error.ts";
import { checkName } from "../../settings/addresses.ts";
import { kebabCase } from "../../settings/setting.ts";

/** The flags that say how to reach a cluster. */
export interface TargetFlags {
  readonly url?: string;
  readonly ca?: string;
  readonly tokenFile?: string;
}

/** The flags that every client command has. */
export interface ClientFlags extends TargetFlags {
  readonly json: boolean;
}

/** `runCli` also looks for `--json`, to format errors. */
export const jsonFlag = switchFlag("Print results and errors as JSON");

export function switchFlag(brief: string) {
  return { kind: "boolean", default: false, withNegated: false, brief } as const;
}

export const urlFlag = textFlag("Address of the one node to check (default http://127.0.0.1:8001)", "URL");
export const urlsFlag = textFlag("Comma-separated node addresses (default http://127.0.0.1:8001)", "URL,URL…");

export const caFlag = textFlag("CA certificate for https, such as ca.pem (or MUFAKAT_CA)", "FILE");
export const tokenFileFlag = textFlag("File with an access token (or MUFAKAT_TOKEN_FILE, MUFAKAT_TOKEN)", "FILE");

export const clusterFlags = { url: urlsFlag, ca: caFlag, tokenFile: tokenFileFlag } as const;

/** Removes the {@link TargetFlags}, for a command that sends its other flags to the node. */
export function ownFlags<Flags extends TargetFlags>(flags: Flags): Omit<Flags, keyof TargetFlags> {
  const { url: _url, ca: _ca, tokenFile: _tokenFile, ...own } = flags;
  return own;
}

/** An optional, unvalidated flag. Its value is checked later, by the code that also checks its variable. */
export function textFlag(brief: string, placeholder: string) {
  return { kind: "parsed", parse: String, optional: true, brief, placeholder } as const;
}

/** An optional flag for the name of a node or a cluster. */
export function nameFlag(flag: `--${string}`, brief: string, placeholder: string) {
  return { ...textFlag(brief, placeholder), parse: (input: string) => checkName(input, flag) } as const;
}

/**
 * Defines an optional flag for a field of an API operation. An invalid value exits with 64 and names the flag, before
 * any request is sent.
 *
 * @param input the operation's input schema; its field `dedupe_id` becomes `--dedupe-id`
 */
export function fieldFlag<Shape extends z.core.$ZodLooseShape>(
  input: z.ZodObject<Shape>,
  field: keyof Shape & string,
  brief: string,
  placeholder: string,
) {
  const name = `--${kebabCase(field).replaceAll("_", "-")}`;
  return { kind: "parsed", parse: fieldParser(name, input.shape[field]), optional: true, brief, placeholder } as const;
}

/** A {@link fieldFlag} for a count or a number of seconds. */
export function numberFlag<Shape extends z.core.$ZodLooseShape>(...definition: Parameters<typeof fieldFlag<Shape>>) {
  const flag = fieldFlag(...definition);
  return { ...flag, parse: (input: string): number => Number(flag.parse(input)) } as const;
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
export function fieldParser(name: string, field: z.core.SomeType): (input: string) => string {
  return (input) => {
    const refused = (field as z.ZodType).safeParse(input).error?.issues[0]?.message;
    if (refused === undefined) return input;
    throw new StartError(`${name} ${refused}, not ${shownName(input)}.`);
  };
}

/** Returns a parser that converts decimal seconds to milliseconds, or throws {@link StartError}. */
export function secondsBetween(flag: string, minimum: number, maximum: number): (input: string) => number {
  return (input) => {
    const seconds = /^\d{1,9}(\.\d{1,9})?$/.test(input) ? Number(input) : Number.NaN;
    if (seconds >= minimum && seconds <= maximum) return Math.ceil(seconds * 1000);
    throw new StartError(`${flag} must be a number of seconds from ${minimum} to ${maximum}, not "${input}".`);
  };
}
