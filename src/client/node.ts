// The `mufakat` package on Node, Bun and Deno: the same interface as `index.ts`, with what needs their modules.
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { hostname } from "node:os";
import { nodeNetwork } from "./node/network.ts";
import { isWorkerd, runtime } from "./runtime.ts";

runtime.asyncHooks = { AsyncLocalStorage, AsyncResource };
runtime.os = { hostname };
// Bun's own WebSocket can be destroyed, and takes a CA. A framework may bundle this entry for workerd.
if (!("Bun" in globalThis) && !isWorkerd) runtime.network = nodeNetwork;

// oxlint-disable-next-line oxc/no-barrel-file -- the two entries must have the same exports
export * from "./index.ts";
