/** Checks names before any request. `.` and `..` are rejected because URLs drop them, even when percent-encoded. */
import type { z } from "zod";
import { CacheKey } from "../../../api/cache/fields.ts";
import { Name } from "../../../api/names.ts";
import { QueueName } from "../../../api/queues/fields.ts";
import { CliError } from "../cli-error.ts";

/** @throws {CliError} if the name is invalid */
export function validName(kind: "lock" | "semaphore" | "session" | "queue" | "topic" | "store", name: string): string {
  return valid(kind === "queue" ? QueueName : Name, name, `the name of a ${kind}`, `a ${kind} cannot be named`);
}

/** @throws {CliError} if the cache key is invalid */
export function validKey(key: string): string {
  return valid(CacheKey, key, "a key", "a key cannot be");
}

function valid(schema: z.ZodType, name: string, subject: string, cannotBe: string): string {
  const refused = schema.safeParse(name).error?.issues[0]?.message;
  if (refused !== undefined) throw new CliError("usage", `${subject} ${refused}.`);
  if (name === "." || name === "..") throw new CliError("usage", `${cannotBe} "${name}": URL paths reserve that name.`);
  return name;
}
