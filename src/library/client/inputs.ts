import { isAttachment } from "../../api/binary-frame.ts";
import { inputShapes } from "./api/input-shapes.ts";
import { toRawJson } from "./json.ts";
import { withOwnMembers } from "./options.ts";
import { readList, readNumber, readObject, readSwitch, readText } from "./values.ts";

/**
 * The type of a field of an operation's input. A list has the shape of its elements. `json` is the user's own value.
 */
export type Shape =
  | "text"
  | "number"
  | "switch"
  | "json"
  | "any"
  | readonly [Shape]
  | { readonly [field: string]: Shape };

type Fields<Value> = Readonly<Record<string, Value>>;

/**
 * Converts the input of `cluster.call` to the operation's types. Otherwise the transports would disagree, because HTTP
 * turns a value into text in a URL and the connection turns it into JSON. The node refuses unknown and missing fields,
 * and checks the ranges.
 *
 * @returns a copy, because the caller may change its objects before the request is sent or repeated
 */
export function readInput(operation: string, input: unknown): unknown {
  return read(input ?? {}, "The input", inputShapes[operation]);
}

function read(value: unknown, name: string, shape: Shape | undefined): unknown {
  if (shape === undefined || shape === "any") return value;
  if (shape === "json") return toRawJson(value);
  // `mufakat/bullmq` passes its commands as bytes.
  if (shape === "text") return name === "commands" && isAttachment(value) ? value : readText(value, name);
  if (shape === "number") return readNumber(value, name);
  if (shape === "switch") return readSwitch(value, name);
  if (Array.isArray(shape)) return readList(value, name).map((element) => read(element, name, shape[0] as Shape));
  return readFields(withOwnMembers(readObject(value, name), shape), shape as Fields<Shape>);
}

function readFields(given: Fields<unknown>, shapes: Fields<Shape>): Fields<unknown> {
  const fields = { ...given };
  for (const field in given) {
    const value = given[field];
    const shape = Object.hasOwn(shapes, field) ? shapes[field] : undefined;
    const isAbsent = value === undefined || (value === null && shape !== "json");
    fields[field] = isAbsent ? undefined : read(value, field, shape);
  }
  return fields;
}
