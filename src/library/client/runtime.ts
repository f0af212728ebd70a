import { MufakatError } from "./errors.ts";
import type { SocketClass } from "./socket-transport.ts";
import { bunNetwork } from "./tls.ts";

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** The part of `node:async_hooks` that the client uses. */
export interface AsyncHooks {
  readonly AsyncLocalStorage: { snapshot(): <Result>(run: () => Result) => Result };
  readonly AsyncResource?: new (type: string) => { runInAsyncScope<Result>(run: () => Result): Result };
}

/** The means to reach a node. */
export interface Network {
  readonly fetch?: Fetch | undefined;
  readonly WebSocket?: SocketClass | undefined;
}

/** The features that the client needs beyond the standard web APIs. A member is undefined if the runtime lacks it. */
interface Runtime {
  asyncHooks: AsyncHooks | undefined;
  os: { hostname(): string } | undefined;
  /** Creates a network whose sockets can be destroyed, and which trusts `ca` instead of the public CAs. */
  network?: (ca: string | undefined) => Network;
  /** Reads the files that MUFAKAT_CA and MUFAKAT_TOKEN_FILE name. */
  files?: { readCa(): string | undefined; readToken(): string | undefined };
}

interface Globals {
  readonly process?: { readonly versions?: { readonly node?: string }; getBuiltinModule(name: string): never };
  /** The Edge runtime of Next.js provides `AsyncLocalStorage` as a global. */
  readonly AsyncLocalStorage?: AsyncHooks["AsyncLocalStorage"];
}

const { process, AsyncLocalStorage } = globalThis as unknown as Globals;

/** Whether this is workerd, the runtime of Cloudflare Workers. */
export const isWorkerd: boolean = "WebSocketPair" in globalThis;

/**
 * Node, Bun and Deno, as opposed to browsers and the edge. Workers and the Edge runtime of Next.js imitate `process`.
 */
export const isServerRuntime: boolean =
  !isWorkerd && !("EdgeRuntime" in globalThis) && ("Deno" in globalThis || process?.versions?.node !== undefined);

/** The features of this runtime. `node.ts` sets them from imports. */
export const runtime: Runtime = {
  asyncHooks: AsyncLocalStorage ? { AsyncLocalStorage } : builtin("node:async_hooks"),
  os: undefined,
};

/**
 * Returns the application's `fetch` and `WebSocket` where it gave them, and otherwise the runtime's, set up to trust
 * `ca`.
 */
export function networkOf({ ca, fetch, WebSocket }: Network & { readonly ca?: string | undefined }): Network {
  const own = runtime.network?.(ca) ?? { WebSocket: globalThis.WebSocket as SocketClass | undefined };
  if (ca === undefined || runtime.network) return { fetch: fetch ?? own.fetch, WebSocket: WebSocket ?? own.WebSocket };
  const network = bunNetwork(ca, { fetch, WebSocket });
  if (network === undefined) throw new MufakatError("bad_request", "Only Node, Bun and Deno support `ca`.");
  return network;
}

export function builtin(name: string): undefined {
  try {
    return process?.getBuiltinModule(name);
  } catch {
    // The function is missing, or is a stand-in that throws.
    return undefined;
  }
}

/** An empty variable counts as unset. */
export function variable(name: string): string | undefined {
  try {
    return (globalThis as { process?: { env: Record<string, string | undefined> } }).process?.env[name] || undefined;
  } catch {
    // Deno throws without --allow-env.
    return undefined;
  }
}
