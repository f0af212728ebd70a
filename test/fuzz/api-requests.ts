/* Generates valid and invalid HTTP requests from an operation of the OpenAPI document. */
import * as fc from "fast-check";
import { Prng } from "../../src/core/kernel/prng.ts";
import { mutateValue } from "./mutate.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The keywords of JSON Schema that the document uses for inputs. */
interface Schema {
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly pattern?: string;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}

type Content = Readonly<
  Record<string, { readonly schema?: Schema; readonly example?: unknown; readonly examples?: Fields }>
>;

interface Parameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required?: boolean;
  readonly schema: Schema;
  readonly example?: unknown;
}

export interface DescribedOperation {
  readonly operationId: string;
  readonly method: string;
  readonly path: string;
  readonly security?: readonly { readonly token: readonly string[] }[];
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content?: Content }>>;
}

export interface GeneratedRequest {
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

export interface RequestContext {
  /** Recent values from replies by field name, so that requests name sessions and deliveries that exist. */
  readonly seen: ReadonlyMap<string, readonly unknown[]>;
  /** A node dials the address of a new member, so every request names this one, which the test listens on. */
  readonly ownAddress: string;
}

const WAITS = ["wait", "timeout"];
const SHORT_WAIT_SECONDS = 0.005;
const HEADER_VALUES = ["*", '"1"', 'W/"1", "2"', "max-age=60", "max-age=x", '"'];

function valuesOf(schema: Schema, name: string, context: RequestContext, example?: unknown): fc.Arbitrary<unknown> {
  const likely = [...(context.seen.get(name) ?? []), ...(example === undefined ? [] : [example])];
  const any = anyValueOf(schema, name, context, example);
  return likely.length === 0
    ? any
    : fc.oneof(any, { arbitrary: fc.constantFrom(...likely), weight: schema.properties ? 1 : 3 });
}

function anyValueOf(schema: Schema, name: string, context: RequestContext, example: unknown): fc.Arbitrary<unknown> {
  const {
    minimum: min = 0,
    maximum: max = Number.MAX_SAFE_INTEGER,
    minLength = 0,
    maxLength = 100,
    minItems = 0,
  } = schema;
  const choices = schema.oneOf ?? schema.anyOf;
  if (choices !== undefined) return fc.oneof(...choices.map((choice) => valuesOf(choice, name, context)));
  if ("const" in schema) return fc.constant(schema.const);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  if (schema.pattern !== undefined) return fc.stringMatching(new RegExp(schema.pattern));
  switch ([schema.type ?? "any"].flat()[0]!) {
    case "string":
      return fc.oneof(
        fc.string({ minLength, maxLength }),
        fc.string({ minLength, maxLength, unit: "binary" }),
        fc.constant("x".repeat(maxLength)),
      );
    case "integer":
      return fc.oneof(fc.constantFrom(min, max), fc.integer({ min, max }));
    case "number":
      return fc.oneof(fc.constantFrom(min, max), fc.double({ min, max, noNaN: true }));
    case "boolean":
      return fc.boolean();
    case "array":
      return fc.array(valuesOf(schema.items ?? {}, name.replace(/s$/, ""), context), {
        minLength: minItems,
        maxLength: minItems + 2,
      });
    case "object": {
      const fields = Object.entries(schema.properties ?? {}).map(([field, each]) => {
        const values = valuesOf(each, field, context, (example as Fields | undefined)?.[field]);
        return [field, schema.required?.includes(field) === true ? values : sometimes(values)] as const;
      });
      return fc.record(Object.fromEntries(fields));
    }
    default:
      return fc.jsonValue({ maxDepth: 2 });
  }
}

/** Many optional fields exclude each other, so most requests omit each. */
function sometimes<Value>(values: fc.Arbitrary<Value>): fc.Arbitrary<Value | undefined> {
  return fc.oneof({ arbitrary: fc.constant(undefined), weight: 2 }, values);
}

/** An invalid request is a valid one with a changed parameter, a changed body or a truncated body. */
export function requestsOf(
  operation: DescribedOperation,
  context: RequestContext,
  isValid: boolean,
): fc.Arbitrary<GeneratedRequest> {
  const [content] = Object.values(operation.requestBody?.content ?? {});
  const parameters = (operation.parameters ?? []).map(({ name, in: place, required, schema, example }) => {
    const values = place === "header" ? fc.constantFrom(...HEADER_VALUES) : valuesOf(schema, name, context, example);
    return [name, required === true ? values : sometimes(values)] as const;
  });
  const bodies =
    content?.schema === undefined ? fc.constant(undefined) : valuesOf(content.schema, "", context, content.example);
  const keys = sometimes(sometimes(fc.constantFrom("key-1", "key-2")));
  return fc
    .tuple(fc.record(Object.fromEntries(parameters)), bodies, keys, fc.nat())
    .map(([fields, body, key, seed]) => {
      const random = new Prng(seed);
      const fault = isValid ? "none" : random.pick(body === undefined ? ["fields"] : ["fields", "body", "body", "cut"]);
      const changed = fault === "fields" ? mutateValue(fields, random) : fields;
      const given = confined(
        isObject(changed) ? changed : { ...fields, unknown: changed },
        Object.keys(fields),
        context,
      );
      const sent = fault === "body" ? mutateValue(body, random) : body;
      const text = JSON.stringify(
        isObject(sent) ? confined(sent, Object.keys(content?.schema?.properties ?? {}), context) : sent,
      );
      const { target, headers } = placed(operation, given);
      if (key !== undefined) headers["idempotency-key"] = key;
      if (content !== undefined) headers["content-type"] = "application/json";
      return { target, headers, body: fault === "cut" ? text.slice(0, random.int(text.length)) : text };
    });
}

/** Replaces addresses and shortens waits. It runs after the mutation, so that no other address is sent. */
function confined(fields: Fields, known: readonly string[], { ownAddress }: RequestContext): Fields {
  const result = { ...fields };
  for (const name of known) {
    const value = fields[name];
    if (name.endsWith("address") && value !== undefined) result[name] = ownAddress;
    if (WAITS.includes(name) && (value === undefined || value === null || value === "" || Number(shown(value)) > 0)) {
      result[name] = value === undefined && name === "wait" && known.includes("after") ? undefined : SHORT_WAIT_SECONDS;
    }
  }
  return result;
}

function placed({ path, parameters = [] }: DescribedOperation, fields: Fields) {
  const headers: Record<string, string> = {};
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(fields)) {
    const place = parameters.find((parameter) => parameter.name === name)?.in ?? "query";
    if (value === undefined || place === "path") continue;
    if (place === "header") headers[name] = shown(value).replaceAll(/[^ -~]/g, "?");
    else query.set(name, shown(value).slice(0, 4_200));
  }
  // An empty or dot segment would address another route, so an invalid escape replaces it.
  const target = path.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(
      shown(fields[name] ?? "")
        .slice(0, 1_000)
        .toWellFormed(),
    ).replace(/^\.{0,2}$/, "%ff"),
  );
  return { target: query.size === 0 ? target : `${target}?${query.toString()}`, headers };
}

function shown(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
