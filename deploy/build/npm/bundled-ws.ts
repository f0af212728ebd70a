/** Puts `ws` into the library in a form that Deno and the application's own bundler can load. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { BunPlugin } from "bun";
import { root } from "../command.ts";

const WS = join(root, "node_modules/ws");
const NATIVE_MODULE = /require\('(bufferutil|utf-8-validate)'\)/g;
const BUILT_IN_MODULE = /require\('(\w+)'\)/g;

/** Leaves out the server and the optional native modules, and turns each `require` of a built-in into an import. */
export const bundledWs: BunPlugin = {
  name: "bundled-ws",
  setup(build) {
    build.onResolve({ filter: /^ws$/ }, () => ({ path: "ws", namespace: "ws" }));
    build.onLoad({ filter: /^/, namespace: "ws" }, () => ({
      contents: `export { default as WebSocket } from ${JSON.stringify(join(WS, "lib/websocket.js"))};`,
      loader: "js",
    }));
    build.onLoad({ filter: /node_modules.ws.lib.[\w-]+\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8")
        .replace(/process\.env\.WS_NO_\w+/g, "true")
        .replace(NATIVE_MODULE, "undefined")
        .replace(BUILT_IN_MODULE, "require('built-in:$1').builtIn"),
      loader: "js",
    }));
    build.onResolve({ filter: /^built-in:/ }, ({ path }) => ({
      path: path.replace(/^.*:/, ""),
      namespace: "built-in",
    }));
    build.onLoad({ filter: /^/, namespace: "built-in" }, ({ path }) => ({
      contents: `import module from "node:${path}"; export const builtIn = module;`,
      loader: "js",
    }));
  },
};
