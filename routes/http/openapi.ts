import { z } from "zod";
import { BackupQuery, MetricsQuery } from "../../src/api/cluster.ts";
import { type ErrorCode, errorCodes } from "../../src/api/errors.ts";
import { examples } from "../../src/api/examples.ts";
import { assert } from "../../src/kernel/assert.ts";
import { policy } from "../../src/server/access/policy.ts";
import { version } from "../../src/server/version.ts";
import type { ServedOperation } from "./endpoint.ts";
import { shownPattern } from "./input.ts";

export type Schema = Readonly<Record<string, unknown>> & {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
};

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

interface Stream {
  readonly operationId: string;
  readonly summary: string;
  readonly query: z.ZodType;
  readonly mediaTypes: readonly string[];
  readonly errors: readonly ErrorCode[];
}

/** Routes that are not operations, because their reply is not a single JSON value. */
const streams: readonly (Stream & { readonly path: string })[] = [
  {
    path: "/metrics",
    operationId: "node.metrics",
    summary: "Get this node's metrics, in Prometheus format or as JSON.",
    query: MetricsQuery,
    mediaTypes: ["text/plain", "application/openmetrics-text", "application/json"],
    errors: [],
  },
  {
    path: "/cluster/backup",
    operationId: "cluster.backup",
    summary: "Download a backup of the cluster for `mufakat restore`. It contains secrets.",
    query: BackupQuery,
    mediaTypes: ["application/octet-stream"],
    errors: ["backup_under_way", "backup_failed"],
  },
];

/** Builds the OpenAPI 3.1 document from the operations' definitions. */
export function openApi(served: readonly ServedOperation[]) {
  const paths: Record<string, Record<string, unknown>> = {};
  const known = new Set<string>();
  for (const route of served) {
    // Further paths for the same operation are aliases for legacy clients: see docs/compatibility.md.
    if (known.has(route.operation.name)) continue;
    known.add(route.operation.name);
    for (const [path, description] of describedPaths(route))
      (paths[path] ??= {})[route.method.toLowerCase()] = description;
  }
  for (const { path, ...rest } of streams) paths[path] = { get: describedStream(rest) };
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
      schemas: { Error: errorBody },
      examples: refusalExamples(),
    },
  };
}

/** A route with an optional tail is described as two paths. */
function describedPaths(route: ServedOperation): [path: string, description: object][] {
  const { tail, insteadOfTail } = route.options;
  const path = pathOf(route);
  if (tail === undefined) return [[path, described(route, path)]];
  const whole = described(route, path, insteadOfTail);
  const bare = path.slice(0, path.lastIndexOf("/"));
  return [
    [bare, described(route, bare)],
    [path, { ...whole, operationId: `${route.operation.name}.one` }],
  ];
}

/** Converts a pattern to an OpenAPI path: `/queue ack` with a tail → `/queue/ack/{ack_token}`. */
export function pathOf({ pattern, options }: ServedOperation): string {
  const fields = [options.segment ?? []].flat();
  let index = 0;
  const path = shownPattern(pattern).replaceAll(/:\w+/g, () => `{${fields[index++] ?? ""}}`);
  return options.tail === undefined ? path : `${path}/{${options.tail}}`;
}

/** @param without a field that this path does not accept */
function described({ method, operation, options }: ServedOperation, path: string, without?: string): object {
  const input = schemaOf(operation.input);
  const output = schemaOf(operation.output);
  const example = examples[operation.name];
  const given = Object.entries(input.properties ?? {}).filter(([name]) => name !== without);
  const inPath = (name: string): boolean => path.includes(`{${name}}`);
  const { body } = options;
  const whole = options.content ?? (body !== undefined && "whole" in body ? body.whole : undefined);
  const mediaType = options.content === undefined ? "application/json" : "*/*";
  const others = given.filter(([name]) => !inPath(name) && name !== whole);
  // If any field cannot be sent in a query, describe all fields as a body.
  const asBody =
    method !== "GET" &&
    (body !== undefined || whole !== undefined || others.some(([, schema]) => isStructured(schema)));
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
  const headers = Object.entries(options.headers?.known ?? {}).map(([name, description]) => {
    return { name, in: "header", description, schema: { type: "string" } };
  });
  const unchanged =
    method === "GET" && headers.length > 0 ? { 304: { description: "The client's copy is current." } } : {};
  return {
    operationId: operation.name,
    summary: operation.summary,
    ...describedAccess(operation.name),
    tags: [operation.name.split(".")[0]],
    ...(parameters.length + headers.length === 0 ? {} : { parameters: [...parameters, ...headers] }),
    ...(asBody ? { requestBody: requestBody(input, others, { whole, mediaType }, example?.input) } : {}),
    responses: {
      200: {
        description: options.otherReply ?? "Done.",
        content: { ...json(output, example?.output), ...(options.otherReply !== undefined && { "*/*": {} }) },
      },
      ...unchanged,
      ...refusals(operation.name, operation.errors),
    },
  };
}

function describedStream({ operationId, summary, query, mediaTypes, errors }: Stream): object {
  const parameters = Object.entries(schemaOf(query).properties ?? {}).map(([name, schema]) => ({
    name,
    in: "query",
    schema,
  }));
  const content = Object.fromEntries(mediaTypes.map((type) => [type, {}]));
  const tags = [operationId.split(".")[0]];
  const responses = { 200: { description: "Done.", content }, ...refusals(operationId, errors) };
  return { operationId, summary, ...describedAccess(operationId), tags, parameters, responses };
}

function describedAccess(name: string): object {
  const rule = policy.get(name);
  assert(rule !== undefined, `the access policy has no rule for ${name}`);
  const { role, scope, raised } = rule;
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

/** One response per status, listing every error code with that status. */
function refusals(name: string, own: readonly ErrorCode[]): Record<string, object> {
  const codes = [...new Set([...own, ...COMMON, ...(policy.get(name)?.role === "none" ? [] : OF_TOKENS)])];
  const byStatus = Map.groupBy(codes, (code) => errorCodes[code].status);
  const responses = [...byStatus].map(([status, sharing]) => {
    const shown = sharing.map((code) => [code, { $ref: `#/components/examples/${code}` }]);
    const description = sharing.map((code) => `\`${code}\`: ${errorCodes[code].message}`).join("\n\n");
    const schema = { $ref: "#/components/schemas/Error" };
    return [status, { description, content: { "application/json": { schema, examples: Object.fromEntries(shown) } } }];
  });
  return Object.fromEntries(responses) as Record<string, object>;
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
