import { z } from "zod";
import { ApiError } from "../../../../api/errors.ts";
import { NULL_VERSION_ERROR } from "../../../../api/names.ts";
import { isObject } from "../../../../api/text/json.ts";

/** Unvalidated fields: strings from a path or a query, and values from JSON. */
export type RawInput = Record<string, unknown>;

/** @throws {ApiError} naming the invalid fields */
export function validated<Schema extends z.ZodType>(schema: Schema, input: unknown): z.output<Schema> {
  const result = parseInput(schema, input);
  if (result.success) return result.data;
  throw invalidInput(result.error.issues);
}

/** Turns validation issues into one error that names the first ten invalid fields. */
function invalidInput(issues: readonly z.core.$ZodIssue[]): ApiError {
  const fields = issues.flatMap((issue) =>
    issue.code === "unrecognized_keys"
      ? issue.keys.map((key) => ({ field: [...issue.path, key.slice(0, 64)].join("."), message: "unknown field" }))
      : [{ field: issue.path.join("."), message: issue.message }],
  );
  const shown = fields.slice(0, 10);
  return new ApiError("bad_request", {
    message: shown.map(({ field, message }) => `${field}: ${message}`).join("; "),
    details: { fields: shown },
  });
}

/**
 * The compiled form of each schema. Compiled code handles only valid input, and leaves invalid input to Zod's ordinary
 * parser, which reports the issues.
 */
const compiledSchemas = new WeakMap<z.ZodType, z.ZodType>();

function compiled<Schema extends z.ZodType>(schema: Schema): Schema {
  let found = compiledSchemas.get(schema);
  if (found === undefined) compiledSchemas.set(schema, (found = z.compile(schema)));
  return found as Schema;
}

/** Validates the input. An optional field may be `null`, because many languages serialize absent fields that way. */
function parseInput<Schema extends z.ZodType>(schema: Schema, input: unknown): z.ZodSafeParseResult<z.output<Schema>> {
  const result = compiled(schema).safeParse(input);
  if (result.success) return result;
  const nulls = result.error.issues.filter(
    ({ path, message }) => message !== NULL_VERSION_ERROR && removeNull(input, path),
  );
  return nulls.length === 0 ? result : schema.safeParse(input);
}

/** Deletes the field at `path` if it is `null`. @returns whether it was deleted */
function removeNull(input: unknown, path: readonly PropertyKey[]): boolean {
  const field = path.at(-1);
  const parent = path.slice(0, -1).reduce((value, key) => (value as RawInput | undefined)?.[String(key)], input);
  if (field === undefined || !isObject(parent) || parent[String(field)] !== null) return false;
  return delete parent[String(field)];
}
