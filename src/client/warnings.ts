import { limits } from "./api/limits.ts";

const printed = new Set<string>();

export function warn(message: string, ...details: unknown[]): void {
  // oxlint-disable-next-line no-console -- a library has no other log
  console.warn(`mufakat: ${message}`, ...details);
}

/** Prints each message once per process. */
export function warnOnce(message: string): void {
  if (printed.has(message) || printed.size >= limits.maxClientWarnings) return;
  printed.add(message);
  warn(message);
}
