import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Validator } from "@seriousme/openapi-schema-validator";
import { examples } from "../../../src/api/examples.ts";
import { errorCodes } from "../../../src/api/errors.ts";
import type { CacheBackend } from "../../../src/node/engine/cache/cache-backend.ts";
import { appOver } from "../../support/http/app.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";
import { projectRoot } from "../../support/source-files.ts";

interface DescribedOperation {
  readonly operationId: string;
  readonly parameters?: readonly { readonly name: string; readonly schema: object }[];
  readonly responses: Readonly<Record<string, { readonly content: object }>>;
}

interface Document {
  readonly openapi: string;
  readonly components: { readonly schemas: object };
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
}

// These tests never call the cache backend.
const { app } = appOver(new ScriptedControlGroup(), undefined, undefined, {} as CacheBackend);
const served = (await (await app.request("/openapi.json")).json()) as Document;
const operations = Object.values(served.paths).flatMap((methods) => Object.values(methods));

/** `/queue/:name` and `/queue/{queue}` are one path. */
const shape = (path: string) => path.replaceAll(/:\w+|\{\w+\}/g, "*");

describe("/openapi.json", () => {
  test("matches docs/openapi.json (run `npm run openapi` after changing an operation)", () => {
    const kept = JSON.parse(readFileSync(join(projectRoot, "docs/openapi.json"), "utf8")) as Document;
    expect(served).toEqual(kept);
  });

  test("validates against the OpenAPI 3.1 schema", async () => {
    expect(await new Validator().validate({ ...served })).toEqual({ valid: true });
    expect(served.openapi).toBe("3.1.0");
  });

  test("states each refusal and each repeated reply once", () => {
    const { paths, components } = served;
    expect(JSON.stringify(paths)).not.toContain("#/components/schemas/Error");
    expect(JSON.stringify(paths)).not.toContain('"redis_everysec"');
    expect(Object.keys(components.schemas)).toEqual(expect.arrayContaining(["Certificate", "Durability"]));
  });

  test("lists every route", () => {
    const described = new Set(
      Object.entries(served.paths).flatMap(([path, methods]) =>
        Object.keys(methods).map((method) => `${method.toUpperCase()} ${shape(path)}`),
      ),
    );
    const routes = app.routes
      .filter(
        ({ method, path }) =>
          method !== "ALL" && method !== "OPTIONS" && !path.startsWith("/v1") && !path.endsWith("/"),
      )
      .map(
        ({ method, path }) =>
          `${method} ${shape(path)
            .replace(/^\/queue (\w+)$/, "/queue/$1/*")
            .replace(" ", "/")}`,
      );
    const about = ["GET /openapi.json", "GET /docs", "GET /docs/*", "GET /health"];
    expect(routes.filter((route) => !described.has(route) && !about.includes(route))).toEqual([]);
    expect(routes.length).toBeGreaterThan(30);
  });

  test("describes field constraints and reply types with schema keywords", () => {
    const schemas = (path: string, method: string) => {
      const { parameters } = served.paths[path]![method]!;
      return Object.fromEntries(parameters!.map(({ name, schema }) => [name, schema]));
    };
    expect(schemas("/lock/{lock_name}", "post")).toMatchObject({
      lock_name: { type: "string", minLength: 1, maxLength: 512 },
      timeout: { type: "number", minimum: 0, maximum: 60, default: 10 },
      ttl: { type: "number", minimum: 0.1, maximum: 86_400 },
    });
    expect(schemas("/cluster/backup", "get")).toEqual({
      group: { type: "integer", minimum: 0, maximum: 64 },
      cut: { type: "integer", minimum: 1 },
      part: { type: "string", enum: ["ledger", "audit"] },
    });
    expect(schemas("/cache/{key}", "get")).toMatchObject({ raw: { type: "boolean", default: false } });
    const read = served.paths["/cache/{key}"]!["get"]!.responses[200]!;
    expect(Object.keys(read.content)).toEqual(["application/json", "*/*"]);
    expect(JSON.stringify(served)).not.toContain('["number","string"]');
  });

  test("has an example of each operation, and each of its errors", () => {
    const streams = ["node.metrics", "cluster.backup"];
    // An operation's second path shares the example of the first.
    const without = operations.filter(({ operationId }) => examples[operationId.replace(/\.one$/, "")] === undefined);
    expect(without.map(({ operationId }) => operationId).toSorted()).toEqual(streams.toSorted());
    const text = JSON.stringify(served);
    const unnamed = Object.keys(errorCodes).filter((code) => !text.includes(`"${code}":{"$ref"`));
    // This error belongs to paths, not to operations.
    expect(unnamed).toEqual(["method_not_allowed"]);
  });
});
