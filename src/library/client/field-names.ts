/**
 * Converts between the names and units of the API's fields and those of the client's options. An option is its field
 * in camel case. A duration is in seconds as a field, and in milliseconds as an option, whose name then ends in `Ms`.
 */
import { durationFields, inputShapes } from "./api/input-shapes.ts";
import { RawJson } from "./json.ts";

/** The fields whose options or parameters do not follow the rule. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  timeout: "waitMs",
  request_timeout: "timeoutMs",
  lock_name: "name",
};

/** In a node's message: a user's quoted text, a field in backticks or with an underscore, or a range of seconds. */
const TERMS = /"(?:[^"\\]|\\.)*"|`(\w+)`|\b([a-z]+_\w+)|decimal number of seconds from ([\d.]+) to (\d+(?:\.\d+)?)/g;

/** Holds only the names of known options, because `readOptions` refuses the others. */
const fieldsByOption = new Map<string, string>();

export function camelCase(field: string): string {
  return field.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

function optionOf(field: string): string {
  if (Object.hasOwn(EXCEPTIONS, field)) return EXCEPTIONS[field] as string;
  return camelCase(field) + (durationFields.includes(field) ? "Ms" : "");
}

function fieldOf(option: string): string {
  let field = fieldsByOption.get(option);
  if (field === undefined) {
    field = option.replace(/[A-Z]/g, "_$&").toLowerCase();
    if (field.endsWith("_ms") && durationFields.includes(field.slice(0, -3))) field = field.slice(0, -3);
    fieldsByOption.set(option, field);
  }
  return field;
}

/** Converts what `readOptions` has returned, at any depth, and leaves out the `RequestOptions`. The node checks it. */
export function toFields(options: object): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [option, value] of Object.entries(options) as [string, unknown][]) {
    if (value === undefined || option === "signal" || option === "timeoutMs") continue;
    const field = fieldOf(option);
    const isNested =
      typeof value === "object" && value !== null && !(value instanceof RawJson) && !Array.isArray(value);
    const isSeconds = option.endsWith("Ms") && !field.endsWith("_ms");
    fields[field] = isNested ? toFields(value) : isSeconds ? (value as number) / 1000 : value;
  }
  return fields;
}

/** Rewrites a node's message, so that it names options and milliseconds instead of fields and seconds. */
export function inClientTerms(message: string, details: Readonly<Record<string, unknown>> | undefined): string {
  const invalid = details?.["fields"];
  const paths = Array.isArray(invalid) ? invalid.map(({ field }: { readonly field: string }) => field) : [];
  return message
    .replace(/(?<=^|; )[\w.]+(?=: )/g, (path) => (paths.includes(path) ? optionPath(path) : path))
    .replace(TERMS, (term, marked?: string, bare?: string, min?: string, max?: string) => {
      if (min !== undefined) return `number of milliseconds from ${toMs(min)} to ${toMs(max)}`;
      const field = marked ?? bare;
      return field !== undefined && isField(field) ? term.replace(field, optionOf(field)) : term;
    });
}

/** Only the last name can be a duration: a queue's `backoff` is one, but a job's is an object. */
function optionPath(path: string): string {
  const last = path.lastIndexOf(".") + 1;
  return camelCase(path.slice(0, last)) + optionOf(path.slice(last));
}

function toMs(seconds: string | undefined): number {
  return Math.round(Number(seconds) * 1000);
}

let declaredInputs: string | undefined;

function isField(word: string): boolean {
  return durationFields.includes(word) || (declaredInputs ??= JSON.stringify(inputShapes)).includes(`"${word}":`);
}
