import type { Hono } from "hono";
import { z } from "zod";
import { ApiError } from "../src/api/errors.ts";
import type { ApplicationOptions } from "../src/server/application.ts";
import { endpoint, type EndpointTools, type HttpEnv } from "./http/endpoint.ts";
import { openApi } from "./http/openapi.ts";

const Nothing = z.strictObject({});
/** The page is self-contained and may not load anything from another origin. */
const POLICY = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'";

const PAGE = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>mufakat</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="docs/swagger-ui.css">
<div id="swagger-ui"></div>
<script src="docs/swagger-ui-bundle.js"></script>
<script src="docs/start.js"></script>
`;
const START = `SwaggerUIBundle({ url: "openapi.json", dom_id: "#swagger-ui", validatorUrl: null, deepLinking: true });\n`;

/** Serves the OpenAPI document and Swagger UI. */
export function docsRoutes(api: Hono<HttpEnv>, tools: EndpointTools, assets: ApplicationOptions["assets"]): void {
  // These routes need no token, so each reply is built once. Slow readers share the bytes of a Blob.
  let described: Blob | undefined;
  const loaded = new Map<string, Blob>();
  const document = endpoint(tools, Nothing, "GET", "/openapi.json", {}, async () => {
    described ??= new Blob([JSON.stringify(openApi(tools.served))]);
    return new Response(described, { headers: { "Content-Type": "application/json" } });
  });
  api.get("/openapi.json", document);
  if (assets === undefined) return;
  const page = endpoint(tools, Nothing, "GET", "/docs", {}, async (c) =>
    c.html(PAGE, 200, { "Content-Security-Policy": POLICY }),
  );
  api.get("/docs", page);
  const asset = endpoint(tools, Nothing, "GET", "/docs/:file", {}, async (c) => {
    const name = c.req.path.slice(c.req.path.lastIndexOf("/") + 1);
    if (name === "start.js") return c.body(START, 200, { "Content-Type": "text/javascript" });
    const found = assets(name);
    if (found === undefined) throw new ApiError("not_found");
    if (!loaded.has(name)) loaded.set(name, new Blob([await found.arrayBuffer()]));
    return new Response(loaded.get(name), { headers: { "Content-Type": found.type, "Cache-Control": "max-age=3600" } });
  });
  api.get("/docs/:file", asset);
}
