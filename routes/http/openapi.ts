import { z } from "zod";
import { downloadBackup, readMetrics } from "../../src/api/documents.ts";
import { type ErrorCode, errorCodes } from "../../src/api/errors.ts";
import { examples } from "../../src/api/examples.ts";
import type { Operation } from "../../src/api/operation.ts";
import { version } from "../../src/node/server/plumbing/base/version.ts";
import { shownPattern } from "./input.ts";
import type { Route } from "./route.ts";
import { type Schema, SharedSchemas } from "./shared-schemas.ts";

/** The shared parts of the OpenAPI document, to which the descriptions of the operations refer. */
interface Components {
  readonly schemas: SharedSchemas;
  readonly responses: Record<string, object>;
}

/** Errors that any request can return. */
const COMMON: readonly ErrorCode[] = ["bad_request", "forbidden", "too_large", "limit", "internal"];

/** Errors of any request that needs a token. */
const OF_TOKENS: readonly ErrorCode[] = ["unauthorized", "no_leader"];

const TOKEN_SCHEME = {
  type: "http",
  scheme: "bearer",
  description:
    "A token from `mufakat token create`. Each role includes those before it: reader, writer, operator, admin. " +
    "A node with `--tokens off` needs none.",
};

const errorBody = {
  type: "object",
  required: ["detail", "error"],
  properties: {
    detail: { type: "string", description: "A copy of the message, for legacy clients." },
    error: {
      type: "object",
      required: ["code", "message"],
      properties: {
        code: { type: "string", enum: Object.keys(errorCodes) },
        message: { type: "string" },
        details: { type: "object", additionalProperties: true },
        trace_id: { type: "string", description: "The W3C trace id, if the request is part of a trace." },
      },
    },
  },
};

/** Builds the OpenAPI 3.1 document from the operations' definitions. @param routes one for each operation */
export function openApi(routes: readonly Route[]) {
  const paths: Record<string, Record<string, unknown>> = {};
  const schemas = new SharedSchemas(routes.map(({ operation }) => replySchema(operation)));
  const components: Components = { schemas, responses: {} };
  for (const route of routes) {
    for (const [path, description] of describedPaths(route, components))
      (paths[path] ??= {})[route.method.toLowerCase()] = description;
  }
  const metricsTypes = ["text/plain", "application/openmetrics-text", "application/json"];
  paths["/metrics"] = { get: describedDocument(readMetrics, components, metricsTypes) };
  paths["/cluster/backup"] = { get: describedDocument(downloadBackup, components, ["application/octet-stream"]) };
  return {
    openapi: "3.1.0",
    info: {
      title: "mufakat",
      version,
      license: { name: "MIT", identifier: "MIT" },
      description:
        "Any node serves any request. Every path is also available under /v1. Query parameters of a POST or PUT " +
        "may be sent in a JSON body instead. A change to locks, semaphores, sessions or queues is applied once if it is retried with " +
        "the same `Idempotency-Key`. For safe retries the cache uses `if_version`, and the ledger `client` and `timestamp`.",
    },
    servers: [{ url: "/" }],
    paths,
    components: {
      securitySchemes: { token: TOKEN_SCHEME },
      schemas: { Error: errorBody, ...schemas.components },
      responses: components.responses,
      examples: refusalExamples(),
    },
  };
}

/** A route whose last path segment is optional (`tail`) is described as two paths, with and without that segment. */
function describedPaths(route: Route, components: Components): [path: string, description: object][] {
  const { tail, insteadOfTail } = route;
  const path = pathOf(route);
  if (tail === undefined) return [[path, described(route, components, path)]];
  const whole = described(route, components, path, insteadOfTail);
  const bare = path.slice(0, path.lastIndexOf("/"));
  return [
    [bare, described(route, components, bare)],
    [path, { ...whole, operationId: `${route.operation.name}.one` }],
  ];
}

/** Converts a pattern to an OpenAPI path: `/queue ack` with a tail → `/queue/ack/{ack_token}`. */
export function pathOf({ pattern, segments, tail }: Route): string {
  let index = 0;
  const path = shownPattern(pattern).replaceAll(/:\w+/g, () => `{${segments[index++] ?? ""}}`);
  return tail === undefined ? path : `${path}/{${tail}}`;
}

/** The field that is the whole body, if one is. */
export function bodyFieldOf({ payload }: Operation): string | undefined {
  if (payload === undefined || "member" in payload || "places" in payload) return undefined;
  return "whole" in payload ? payload.whole : payload.content;
}

/** @param without a field that this path does not accept */
function described(route: Route, components: Components, path: string, without?: string): object {
  const { method, otherReply } = route;
  const operation = route.variant ?? route.operation;
  const input = schemaOf(operation.input);
  const output = components.schemas.share(replySchema(operation), operation.name);
  const example = examples[operation.name];
  const given = Object.entries(input.properties ?? {}).filter(([name]) => name !== without);
  const inPath = (name: string): boolean => path.includes(`{${name}}`);
  const { payload } = operation;
  const whole = bodyFieldOf(operation);
  const mediaType = payload !== undefined && "content" in payload ? "*/*" : "application/json";
  const others = given.filter(([name]) => !inPath(name) && name !== whole);
  // If any field cannot be sent in a query, describe all fields as a body.
  const asBody = method !== "GET" && (payload !== undefined || others.some(([, schema]) => isStructured(schema)));
  const asParameters = asBody && whole === undefined ? given.filter(([name]) => inPath(name)) : given;
  const parameters = asParameters
    .filter(([name]) => name !== whole)
    .map(([name, schema]) => ({
      name,
      in: inPath(name) ? "path" : "query",
      required: inPath(name) || (input.required ?? []).includes(name),
      schema,
      ...(example?.input[name] === undefined ? {} : { example: example.input[name] }),
    }));
  const { echo } = operation;
  const prefer = echo !== undefined && { Prefer: `\`return=minimal\` leaves \`${echo}\` out of the reply (RFC 7240)` };
  const headers = Object.entries({ ...route.headers?.known, ...prefer }).map(([name, description]) => {
    return { name, in: "header", description, schema: { type: "string" } };
  });
  const unchanged =
    method === "GET" && route.headers !== undefined ? { 304: { description: "The client's copy is current." } } : {};
  return {
    ...heading(operation),
    ...(parameters.length + headers.length === 0 ? {} : { parameters: [...parameters, ...headers] }),
    ...(asBody ? { requestBody: requestBody(input, others, { whole, mediaType }, example?.input) } : {}),
    responses: {
      200: {
        description: otherReply ?? "Done.",
        content: { ...json(output, example?.output), ...(otherReply !== undefined && { "*/*": {} }) },
      },
      ...unchanged,
      ...refusals(operation, components),
    },
  };
}

/** The schema of a reply, whose echo is optional because a client can decline it. */
function replySchema({ output, echo }: Operation): Schema {
  const relaxed = (schema: Schema): Schema => ({
    ...schema,
    ...(schema.required && { required: schema.required.filter((name) => name !== echo) }),
    ...(Array.isArray(schema["oneOf"]) && { oneOf: schema["oneOf"].map(relaxed) }),
  });
  return relaxed(schemaOf(output));
}

/** Describes an operation whose reply is not one JSON value. */
function describedDocument(operation: Operation, components: Components, mediaTypes: readonly string[]): object {
  const fields = Object.entries(schemaOf(operation.input).properties ?? {});
  const content = Object.fromEntries(mediaTypes.map((type) => [type, {}]));
  return {
    ...heading(operation),
    parameters: fields.map(([name, schema]) => ({ name, in: "query", schema })),
    responses: { 200: { description: "Done.", content }, ...refusals(operation, components) },
  };
}

function heading({ name, summary, access }: Operation): object {
  return {
    operationId: name,
    summary,
    ...describedAccess(access),
    tags: [name.split(".")[0]],
  };
}

function describedAccess({ role, scope, raised }: Operation["access"]): object {
  if (role === "none") return { description: "Needs no token.", security: [] };
  const grant =
    scope === "status" ? "" : scope === "all" ? " and an unrestricted token" : ` and access to \`${scope}\``;
  const more = raised === undefined ? "" : ` ${raised.what} needs the role \`${raised.role}\`.`;
  return { description: `Needs the role \`${role}\`${grant}.${more}`, security: [{ token: [role] }] };
}

function requestBody(
  input: Schema,
  others: readonly (readonly [string, Schema])[],
  { whole, mediaType }: { readonly whole: string | undefined; readonly mediaType: string },
  example: Readonly<Record<string, unknown>> | undefined,
): object {
  if (whole !== undefined) return { required: true, content: json({}, example?.[whole], mediaType) };
  const names = others.map(([name]) => name);
  const required = (input.required ?? []).filter((name) => names.includes(name));
  const schema = { type: "object", properties: Object.fromEntries(others), required, additionalProperties: false };
  const shown = example && Object.fromEntries(Object.entries(example).filter(([name]) => names.includes(name)));
  return { required: required.length > 0, content: json(schema, shown) };
}

/** One response per status, listing every error code with that status. Operations with the same codes share it. */
function refusals({ errors, access }: Operation, { responses }: Components): Record<string, object> {
  const codes = [...new Set([...errors, ...COMMON, ...(access.role === "none" ? [] : OF_TOKENS)])];
  const byStatus = Map.groupBy(codes, (code) => errorCodes[code].status);
  const references = [...byStatus].map(([status, sharing]) => {
    const name = sharing.join("-");
    responses[name] ??= refusal(sharing);
    return [status, { $ref: `#/components/responses/${name}` }];
  });
  return Object.fromEntries(references) as Record<string, object>;
}

function refusal(codes: readonly ErrorCode[]): object {
  const shown = codes.map((code) => [code, { $ref: `#/components/examples/${code}` }]);
  const description = codes.map((code) => `\`${code}\`: ${errorCodes[code].message}`).join("\n\n");
  const schema = { $ref: "#/components/schemas/Error" };
  return { description, content: { "application/json": { schema, examples: Object.fromEntries(shown) } } };
}

function refusalExamples(): Record<string, object> {
  const shown = Object.entries(errorCodes).map(([code, { message }]) => [
    code,
    { value: { detail: message, error: { code, message } } },
  ]);
  return Object.fromEntries(shown) as Record<string, object>;
}

function json(schema: object, example: unknown, mediaType = "application/json"): object {
  return { [mediaType]: { schema, ...(example === undefined ? {} : { example }) } };
}

function isStructured({ type, items, properties }: Schema): boolean {
  return type === "array" || type === "object" || items !== undefined || properties !== undefined;
}

/** The JSON Schema of the wire format, before Zod's transforms. */
export function schemaOf(schema: z.ZodType): Schema {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, {
    io: "input",
    unrepresentable: "any",
    override({ jsonSchema, zodSchema }) {
      // Numbers and booleans also accept strings, for queries. Show only the declared type.
      if (jsonSchema.type !== undefined) delete jsonSchema.anyOf;
      const { def } = zodSchema._zod;
      // Only durations have the type `number`. Their defaults are stored in ms and shown in seconds.
      if (def.type === "default" && /^(?:number|integer|boolean)$/.test(String(jsonSchema.type))) {
        const value = (def as z.core.$ZodDefaultDef).defaultValue;
        jsonSchema.default = jsonSchema.type === "number" ? Number(value) / 1000 : value;
      }
      // Zod's safe-integer bounds add no information.
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
      delete jsonSchema.readOnly;
    },
  });
  return rest as Schema;
}
