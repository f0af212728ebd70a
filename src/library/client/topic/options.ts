import { MufakatError } from "../errors.ts";
import { readList, readText, wrongValue } from "../values.ts";

/** A single key needs no list. An empty list would match nothing, which is never meant. */
export function readKeys(value: unknown, name: string): string[] {
  const keys = (typeof value === "string" ? [value] : readList(value, name)).map((key) => readText(key, name));
  if (keys.length > 0 && !keys.some((key) => key.includes(","))) return keys;
  throw new MufakatError("bad_request", `${name} must be a list of at least one key, without commas.`);
}

/** A position often arrives as text, such as a `Last-Event-ID` header. An empty header stands for none. */
export function readPosition(value: unknown, name: string): number | "start" | undefined {
  if (value === "start" || value === "") return value || undefined;
  const position = typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;
  if (Number.isSafeInteger(position) && (position as number) >= 0) return position as number;
  throw wrongValue(name, 'the position of an event, or "start"', value);
}
