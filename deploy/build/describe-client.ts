/**
 * Writes src/library/client/api/ from the definitions in src/api/ and their routes. The client gets plain types and a route
 * table, so that neither its code nor its declarations depend on Zod. `npm run openapi` runs this script.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bodyFieldOf, pathOf, schemaOf } from "../../routes/http/openapi.ts";
import type { Route as HttpRoute } from "../../routes/http/route.ts";
import type { Schema } from "../../routes/http/shared-schemas.ts";
import { registry } from "../../routes/registry.ts";
import { clusterStatus } from "../../src/api/cluster.ts";
import { Certificate, CommitText, EntryText, EvidenceText, ExecutedText } from "../../src/api/ledger/certificate.ts";
import { listLocks } from "../../src/api/locks.ts";
import { receiveBatch } from "../../src/api/queues/messages.ts";
import { browseMessages, listQueues } from "../../src/api/queues/views.ts";
import { inspectSemaphore } from "../../src/api/semaphores.ts";
import type { Shape } from "../../src/library/client/inputs.ts";
import type { JsonPlaces } from "../../src/api/text/json-split.ts";
import type { Route } from "../../src/library/client/transport.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { libraryLimits } from "../../src/library/limits.ts";
import { root } from "./command.ts";

/** The operations of each generated file, by the prefix of their names. */
const FILES = {
  locks: /^(locks|semaphores|sessions|fences)\./,
  queues: /^(queues|schedules|jobs)\./,
  topics: /^topics\./,
  stores: /^stores\./,
  cache: /^(cache|rateLimits)\./,
  ledger: /^ledger\./,
  cluster: /^(cluster|node|tokens)\./,
};

/**
 * The large shapes that several replies share. Their aliases are not exported: an application that emits declarations
 * would otherwise have to import them from a file that the package hides.
 */
const SHARED_OUTPUTS = {
  ListedLock: listLocks.output.shape.locks.valueType,
  PermitHolders: inspectSemaphore.output.shape.holders,
  DeliveredMessages: receiveBatch.output.shape.messages,
  MessagePage: browseMessages.output,
  ListedQueues: listQueues.output.shape.queues,
  Certificate,
  EntryProof: EntryText,
  MerklePlace: EntryText.shape.in_batch,
  CommitProof: CommitText,
  ExecutionProof: ExecutedText,
  Vote: EvidenceText.shape.first,
  ClusterStatus: clusterStatus.output,
};
const aliases = Object.entries(SHARED_OUTPUTS).map(([name, shape]) => ({ name, schema: schemaOf(shape) }));

/** The generated files by path, formatted. */
export function clientFiles(): Map<string, string> {
  return new Map([
    ...operationFiles(),
    [join(root, "src/library/client/api/limits.ts"), limitsFile()],
    [join(root, "src/library/client/api/input-shapes.ts"), shapesFile()],
    [join(root, "src/python/mufakat/_limits.py"), pythonLimitsFile()],
  ]);
}

function shapesFile(): string {
  const lines = registry.map(({ operation: { name, input } }) => {
    const shape = JSON.stringify(shapeOf(schemaOf(input))).replaceAll(/"(\w+)":/g, " $1: ");
    return `  "${name}": ${shape.replaceAll(/(?<!\{)\}/g, " }")},`;
  });
  return [
    "// Generated from src/api/ by `npm run openapi`. Do not edit.",
    'import type { Shape } from "../inputs.ts";\n',
    "// oxfmt-ignore",
    "export const inputShapes: Readonly<Record<string, Shape>> = {",
    ...lines,
    "};\n",
    "/** The fields that hold seconds, in any operation and at any depth. */",
    "// oxfmt-ignore",
    `export const durationFields: readonly string[] = ${JSON.stringify(durationFields()).replaceAll(",", ", ")};\n`,
  ].join("\n");
}

function durationFields(): string[] {
  const numbers = registry.flatMap(({ operation }) => numberFields(schemaOf(operation.input)));
  const names = new Set(numbers.flatMap(([name, field]) => (isDuration(field) ? [name] : [])));
  const clash = numbers.find(([name, field]) => names.has(name) && !isDuration(field));
  if (clash !== undefined) throw new Error(`The field ${clash[0]} must hold seconds in all operations, or in none.`);
  return [...names].sort();
}

function numberFields(schema: Schema): [name: string, field: Schema][] {
  const fields = Object.entries(schema.properties ?? {});
  const inner = [...partsOf(schema), ...fields.map(([, field]) => field)];
  return [...fields.filter(([, field]) => shapeOf(field) === "number"), ...inner.flatMap(numberFields)];
}

function isDuration(field: Schema): boolean {
  return String(field["description"]).startsWith("Seconds");
}

/** The variants of a union, or the elements of a list. */
function partsOf(schema: Schema): Schema[] {
  return variantsOf(schema) ?? (schema["items"] ? [schema["items"] as Schema] : []);
}

function shapeOf(schema: Schema): Shape {
  const { type, items, properties = {} } = schema as { type?: string; items: Schema } & Schema;
  if (isText(schema)) return "text";
  if (type === "number" || type === "integer") return "number";
  if (type === "boolean") return "switch";
  if (type === "array") return [shapeOf(items)];
  if (isAnyJson(schema)) return "json";
  const variants = variantsOf(schema)?.map(shapeOf);
  // The node checks a field that has several types, such as a job's retention.
  if (variants?.some((variant) => typeof variant === "string") === true) return "any";
  // The other variants are objects, whose common fields have the same types.
  if (variants !== undefined) return Object.assign({}, ...variants) as Shape;
  const content: Shape = { type: "text", base64: "text" };
  return Object.fromEntries(
    Object.entries(properties).map(([name, field]) => [name, name === "content" ? content : shapeOf(field)]),
  );
}

/** A bundler cannot drop unused members of an object, so the client gets only the limits that it names. */
function limitsFile(): string {
  const paths = new Bun.Glob("**/*.ts").scanSync({ cwd: join(root, "src/library/client"), absolute: true });
  const used = new Set([...paths].flatMap((path) => readFileSync(path, "utf8").match(/(?<=\blimits\.)\w+/g) ?? []));
  const lines = Object.entries({ ...limits, ...libraryLimits }).flatMap(([name, value]) =>
    used.has(name) ? [`  ${name}: ${value},\n`] : [],
  );
  const head =
    "// Generated from src/core/kernel/limits.ts and src/library/limits.ts by `npm run openapi`. Do not edit.";
  return `${head}\nexport const limits = {\n${lines.join("")}};\n`;
}

function pythonLimitsFile(): string {
  const paths = new Bun.Glob("*.py").scanSync({ cwd: join(root, "src/python/mufakat"), absolute: true });
  const used = new Set([...paths].flatMap((path) => readFileSync(path, "utf8").match(/(?<=\blimits\.)\w+/g) ?? []));
  const lines = Object.entries({ ...limits, ...libraryLimits }).flatMap(([name, value]) => {
    const constant = name.replaceAll(/[A-Z]/g, "_$&").toUpperCase();
    return used.has(constant) ? [`${constant} = ${value}\n`] : [];
  });
  return `"""Generated from src/core/kernel/limits.ts and src/library/limits.ts by \`npm run openapi\`. Do not edit."""\n\n${lines.join("")}`;
}

function operationFiles(): Map<string, string> {
  return new Map(
    Object.entries(FILES).map(([area, names]) => {
      const path = join(root, "src/library/client/api", `${area}.ts`);
      const own = registry.filter(({ operation }) => names.test(operation.name));
      const formatter = ["node", join(root, "node_modules/oxfmt/bin/oxfmt"), "--stdin-filepath", path];
      const formatted = Bun.spawnSync(formatter, { stdin: Buffer.from(fileText(area, own)), cwd: root });
      if (!formatted.success) throw new Error(formatted.stderr.toString());
      return [path, formatted.stdout.toString()];
    }),
  );
}

function fileText(area: string, routes: readonly HttpRoute[]): string {
  const types = routes.map(({ operation: { name, summary, input, output } }) => {
    const members = `input: ${typeOf(schemaOf(input), "input")}; output: ${typeOf(schemaOf(output), "output")}`;
    return `/** ${summary} */\n"${name}": {\n${members} };`;
  });
  const outputs = JSON.stringify(routes.map(({ operation }) => schemaOf(operation.output)));
  const shared = aliases
    .filter(({ schema }) => outputs.includes(JSON.stringify(schema)))
    .map(({ name, schema }) => `type ${name} = ${spelledOut(schema, "output")};\n`);
  const table = routes.map((route) => `"${route.operation.name}": ${JSON.stringify(routeOf(route))},`);
  const stem = area.replace(/s$/, "");
  const typeName = `${stem.replace(/^./, (letter) => letter.toUpperCase())}Operations`;
  return [
    "// Generated from src/api/ by `npm run openapi`. Do not edit.",
    ...([...shared, ...types].join().includes("RawJson") ? ['import type { RawJson } from "../json.ts";'] : []),
    'import type { Route } from "../transport.ts";\n',
    ...shared,
    `export interface ${typeName} {\n${types.join("\n")}\n}\n`,
    `export const ${stem}Routes: Record<keyof ${typeName}, Route> = {\n${table.join("\n")}\n};`,
  ].join("\n");
}

function routeOf(route: HttpRoute): { [Field in keyof Route]: Route[Field] | undefined } {
  const { method, operation, tail } = route;
  const { retry, payload } = operation;
  const input = schemaOf(operation.input);
  const fields = input.properties ?? {};
  const wait = (["timeout", "wait"] as const).find((name) => name in fields);
  return {
    method,
    path: pathOf(route).replace(`/{${tail}}`, ""),
    body: bodyFieldOf(operation),
    wait: wait && [wait, Number(fields[wait]?.["default"] ?? 0)],
    isRead: retry === "read" || undefined,
    takesId: retry === "request_id" || undefined,
    takesKey: retry === "key" || undefined,
    sends: payload !== undefined && "places" in payload ? payload.places : placesOf(input),
    returns: placesOf(schemaOf(operation.output)),
    attaches: operation.attaches,
  };
}

function variantsOf(schema: Schema): Schema[] | undefined {
  return (schema["anyOf"] ?? schema["oneOf"]) as Schema[] | undefined;
}

/** A name that may also be empty is a union of two strings. */
function isText(schema: Schema): boolean {
  return variantsOf(schema)?.every(isText) ?? schema["type"] === "string";
}

function isAnyJson(schema: Schema): boolean {
  return schema["type"] === undefined && variantsOf(schema) === undefined;
}

function placesOf(schema: Schema): JsonPlaces | undefined {
  const places = partsOf(schema).flatMap((variant) => Object.entries(placesOf(variant) ?? {}));
  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    const place = name === "content" ? undefined : isAnyJson(field) ? true : placesOf(field);
    if (place !== undefined) places.push([name, place]);
  }
  return places.length === 0 ? undefined : Object.fromEntries(places);
}

type Side = "input" | "output";

function typeOf(schema: Schema, side: Side): string {
  const alias = aliases.find((shared) => JSON.stringify(shared.schema) === JSON.stringify(schema));
  return side === "output" && alias !== undefined ? alias.name : spelledOut(schema, side);
}

function spelledOut(schema: Schema, side: Side): string {
  const values = "const" in schema ? [schema["const"]] : (schema["enum"] as unknown[] | undefined);
  if (values !== undefined) return values.map((value) => JSON.stringify(value)).join(" | ");
  const { type, items, prefixItems } = schema as {
    type?: string | string[];
    items: Schema;
    prefixItems?: Schema[];
  } & Schema;
  if (isText(schema)) return "string";
  const variants = Array.isArray(type) ? type.map((one) => ({ ...schema, type: one })) : variantsOf(schema);
  if (variants !== undefined) return variants.map((variant) => typeOf(variant, side)).join(" | ");
  if (prefixItems !== undefined) return `readonly [${prefixItems.map((item) => typeOf(item, side)).join(", ")}]`;
  if (type === "array") return `readonly (${typeOf(items, side)})[]`;
  if (type === "object") return objectType(schema, side);
  return type === "integer" ? "number" : String(type ?? "unknown");
}

function objectType({ properties = {}, required = [], additionalProperties }: Schema, side: Side): string {
  if (additionalProperties) return `Record<string, ${typeOf(additionalProperties as Schema, side)}>`;
  const members = Object.entries(properties).map(([name, field]) => {
    const plain = side === "output" && isAnyJson(field) ? "RawJson" : typeOf(field, side);
    const type = name === "content" ? "{ type: string; base64: string }" : plain;
    const unit = side === "input" && isDuration(field) ? "\n/** In seconds. */\n" : "";
    if (required.includes(name)) return `${unit}${name}: ${type}`;
    return `${unit}${name}?: ${type}${side === "input" && type !== "unknown" ? " | undefined" : ""}`;
  });
  return members.length === 0 ? "Record<string, never>" : `{ ${members.join("; ")} }`;
}

if (import.meta.main) for (const [path, text] of clientFiles()) writeFileSync(path, text);
