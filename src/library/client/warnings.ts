import { messageOf } from "../../core/kernel/thrown.ts";
import { limits } from "./api/limits.ts";
import type { MufakatError } from "./errors.ts";

const REPEAT_MS = 60_000;
const printed = new Set<string>();
const outagesPrintedAtMs = new Map<string, number>();

export function warn(message: string, ...details: unknown[]): void {
  // oxlint-disable-next-line no-console -- a library has no other log
  console.warn(`mufakat: ${message}`, ...details);
}

/** Prints each message once per process. */
export function warnOnce(message: string): void {
  if (printed.has(message) || printed.size >= limits.maxClientWarnings) return;
  printed.add(message);
  warn(message);
  if (printed.size === limits.maxClientWarnings)
    warn("further warnings are left out. Correct those above to see them.");
}

/** @returns a function that prints a failure of a cache, unless it has printed the same kind within the last minute */
export function failureWarning(): (what: string, error: unknown) => void {
  const printedAtMs = new Map<string, number>();
  return (what, error) => {
    if (isDue(printedAtMs, what, error)) warn(`${what}: ${messageOf(error)}`);
  };
}

/**
 * Prints a temporary failure that no caller sees, at most once a minute for each `effect` and code. It leaves out the
 * error's message, because that names the key, which may be a visitor's credential.
 */
export function warnOfOutage(effect: string, error: MufakatError): void {
  if (!isDue(outagesPrintedAtMs, effect, error)) return;
  const cause = error.url ? `${error.code} at ${error.url}` : error.code;
  warn(`${effect}: ${cause}. If this lasts, check the client's addresses and "mufakat status".`);
}

/** Lets a test see the warnings that an earlier test in its process has caused too. */
export function forgetWarnings(): void {
  printed.clear();
  outagesPrintedAtMs.clear();
}

function isDue(printedAtMs: Map<string, number>, what: string, error: unknown): boolean {
  const kind = `${what} ${(error as Partial<MufakatError> | undefined)?.code}`;
  const nowMs = performance.now();
  if (nowMs - (printedAtMs.get(kind) ?? -Infinity) < REPEAT_MS) return false;
  printedAtMs.set(kind, nowMs);
  return true;
}
