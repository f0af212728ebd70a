import { builtin, isServerRuntime, runtime } from "./runtime.ts";

interface Globals {
  readonly process?: { readonly pid?: number };
  readonly Deno?: { readonly permissions: { querySync(permission: object): { readonly state: string } } };
}

/** Returns `HOST:PID`, or undefined in browsers and edge runtimes, which have neither. */
export function processName(): string | undefined {
  if (!isServerRuntime) return undefined;
  const { process, Deno } = globalThis as unknown as Globals;
  // Deno would otherwise prompt for the permission, or throw.
  const isAllowed = (Deno?.permissions.querySync({ name: "sys", kind: "hostname" }).state ?? "granted") === "granted";
  const host = isAllowed ? (runtime.os ?? builtin("node:os"))?.hostname() : "deno";
  return host && `${host}:${process?.pid}`;
}
