import { limits } from "./api/limits.ts";
import { messageOf, type MufakatError } from "./errors.ts";

const REPEAT_MS = 60_000;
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

/** @returns a function that prints a failure of a cache, unless it has printed the same kind within the last minute */
export function failureWarning(): (what: string, error: unknown) => void {
  const printedAtMs = new Map<string, number>();
  return (what, error) => {
    const kind = `${what} ${(error as Partial<MufakatError> | undefined)?.code}`;
    const nowMs = performance.now();
    if (nowMs - (printedAtMs.get(kind) ?? -Infinity) < REPEAT_MS) return;
    printedAtMs.set(kind, nowMs);
    warn(`${what}: ${messageOf(error)}`);
  };
}
