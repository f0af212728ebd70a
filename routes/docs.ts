import { readDocs } from "../src/api/documents.ts";
import { ApiError } from "../src/api/errors.ts";
import type { ApplicationDependencies } from "../src/node/server/assembly/application.ts";
import type { Front } from "./http/exchange.ts";
import { openApi } from "./http/openapi.ts";
import { documentRoute, type Route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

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
export function docsRouter(front: Front, offered: readonly Route[], assets: ApplicationDependencies["assets"]): Router {
  // Any client can call these routes without a token, so each reply is built only once. It is kept as a Blob, so that
  // slow readers share its bytes instead of each holding a copy.
  let described: Blob | undefined;
  const loaded = new Map<string, Blob>();
  const document = documentRoute("/openapi.json", readDocs, async () => {
    described ??= new Blob([JSON.stringify(openApi(offered))]);
    return new Response(described, { headers: { "Content-Type": "application/json" } });
  });
  if (assets === undefined) return routerOf(front, [document]);
  const page = documentRoute("/docs", readDocs, async () => {
    const headers = { "Content-Type": "text/html; charset=UTF-8", "Content-Security-Policy": POLICY };
    return new Response(PAGE, { headers });
  });
  const asset = documentRoute("/docs/:file", readDocs, async (_, { path }) => {
    const name = path.slice(path.lastIndexOf("/") + 1);
    if (name === "start.js") return new Response(START, { headers: { "Content-Type": "text/javascript" } });
    const found = assets(name);
    if (found === undefined) throw new ApiError("not_found");
    if (!loaded.has(name)) loaded.set(name, new Blob([await found.arrayBuffer()]));
    return new Response(loaded.get(name), { headers: { "Content-Type": found.type, "Cache-Control": "max-age=3600" } });
  });
  return routerOf(front, [document, page, asset]);
}
