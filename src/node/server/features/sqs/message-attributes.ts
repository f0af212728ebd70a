/** Checks, filters and digests the attributes of a message. */
import { createHash } from "node:crypto";
import { shownName } from "../../../../api/names.ts";
import { invalidValue } from "../../../../api/sqs/errors.ts";
import { isObject } from "../../../../api/text/json.ts";
import type { Envelope } from "../queues/envelope.ts";

type Value = NonNullable<Envelope["attributes"]>[string];
export type Attribute = readonly [name: string, value: Value];

const MAX_ATTRIBUTES = 10;
/** SQS also takes letters beyond ASCII, although its manual does not say so. */
const NAME = /^(?!aws\.|amazon\.|\.|.*\.\.|.*\.$)[\p{L}\p{Nd}_.-]+$/iu;
const DATA_TYPE = /^(String|Number|Binary)(?:\..+)?$/;
const MAX_NAME_CHARACTERS = 256;
const NUMBER = /^[+-]?(?:\d{1,200}(?:\.\d{0,200})?|\.\d{1,200})(?:e[+-]?\d{1,3})?$/i;
/** The characters that XML excludes, apart from lone surrogates. */
// oxlint-disable-next-line no-control-regex
const FORBIDDEN = /[\0-\x08\v\f\x0e-\x1f\ufffe\uffff]/;

export const FORBIDDEN_CHARACTER = "has a character that SQS forbids; encode binary data as base64";

export function hasForbiddenCharacter(text: string): boolean {
  return !text.isWellFormed() || FORBIDDEN.test(text);
}

/** @throws {ApiError} */
export function parseAttributes(given: Readonly<Record<string, unknown>> | undefined): Attribute[] {
  if (given === undefined) return [];
  const entries = Object.entries(given);
  if (entries.length > MAX_ATTRIBUTES) throw invalidValue(`A message may have at most ${MAX_ATTRIBUTES} attributes.`);
  return entries.map(([name, value]) => [name, parseValue(name, isObject(value) ? value : {})]);
}

function parseValue(name: string, { DataType, StringValue, BinaryValue }: Readonly<Record<string, unknown>>): Value {
  const invalid = (fault: string): Error => invalidValue(`The message attribute ${shownName(name)} ${fault}.`);
  if (name.length > MAX_NAME_CHARACTERS || !NAME.test(name)) {
    throw invalid("needs a name of letters, digits, -, _ and single inner dots that is not reserved for AWS");
  }
  const isType = typeof DataType === "string" && DataType.length <= MAX_NAME_CHARACTERS;
  const type = isType ? DATA_TYPE.exec(DataType)?.[1] : undefined;
  if (!isType || type === undefined) throw invalid("needs the DataType String, Number or Binary");
  if (hasForbiddenCharacter(DataType)) throw invalid("has a character in its DataType that SQS forbids");
  if (type === "Binary") {
    if (isBase64(BinaryValue)) return { DataType, BinaryValue };
    throw invalid("needs a BinaryValue in base64 that is not empty");
  }
  if (typeof StringValue !== "string" || StringValue === "") throw invalid("needs a StringValue that is not empty");
  if (type === "Number" && !NUMBER.test(StringValue)) throw invalid("needs a decimal number as its StringValue");
  if (hasForbiddenCharacter(StringValue)) throw invalid(FORBIDDEN_CHARACTER);
  return { DataType, StringValue };
}

function isBase64(text: unknown): text is string {
  return typeof text === "string" && text !== "" && Buffer.from(text, "base64").toString("base64") === text;
}

/** @param filters names, `All`, `.*` or `PREFIX.*` */
export function isRequested(name: string, filters: readonly string[]): boolean {
  return filters.some((filter) => {
    if (filter === name || filter === "All" || filter === "*") return true;
    return filter.endsWith(".*") && name.startsWith(filter.slice(0, -".*".length));
  });
}

function partsOf([name, { DataType, StringValue = "", BinaryValue }]: Attribute): Buffer[] {
  const value = BinaryValue === undefined ? Buffer.from(StringValue) : Buffer.from(BinaryValue, "base64");
  return [Buffer.from(name), Buffer.from(DataType), value];
}

/** What the attributes add to the size of a message, in bytes. */
export function sizeOf(attributes: readonly Attribute[]): number {
  return attributes.flatMap(partsOf).reduce((sum, part) => sum + part.length, 0);
}

/** The checksum that SDKs verify. @returns undefined without attributes */
export function digestOf(attributes: readonly Attribute[]): string | undefined {
  if (attributes.length === 0) return undefined;
  const digest = createHash("md5");
  const length = Buffer.alloc(4);
  for (const attribute of attributes.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    for (const [place, part] of partsOf(attribute).entries()) {
      // A byte before the value tells text from binary data.
      if (place === 2) digest.update(Uint8Array.of(attribute[1].BinaryValue === undefined ? 1 : 2));
      length.writeUInt32BE(part.length);
      digest.update(length).update(part);
    }
  }
  return digest.digest("hex");
}
