// The entry of the `mufakat` package on Node, Bun and Deno. It exports the same as `index.ts`, and enables the features
// that need `node:` modules.
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { hostname } from "node:os";
import { nodeNetwork } from "./node/network.ts";
import { readCa, readToken } from "./node/variables.ts";
import { isWorkerd, runtime } from "./runtime.ts";

runtime.asyncHooks = { AsyncLocalStorage, AsyncResource };
runtime.os = { hostname };
if (!isWorkerd) runtime.files = { readCa, readToken };
// Bun does not need `ws`, because its own WebSocket can be destroyed and takes a CA. workerd is excluded too, because a
// framework may bundle this entry for it.
if (!("Bun" in globalThis) && !isWorkerd) runtime.network = nodeNetwork;

// oxlint-disable-next-line oxc/no-barrel-file -- the two entries must have the same exports
export * from "./index.ts";
