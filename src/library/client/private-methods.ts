import { MufakatError } from "./errors.ts";

/** Refuses a version of another library that lacks a private method on which an adapter relies. */
export function requireMethods(library: string, owner: object, names: readonly string[]): void {
  const missing = names.find((name) => typeof Reflect.get(owner, name) !== "function");
  if (missing === undefined) return;
  throw new MufakatError(
    "bad_request",
    `This version of ${library} lacks \`${missing}\`, which mufakat needs. Upgrade mufakat, or install the ${library} that it was released for.`,
  );
}
