import { MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import type { Output } from "../operations.ts";

export function unlessMiss(error: MufakatError): undefined {
  if (error.code !== "absent" && error.code !== "lost") throw error;
}

export function requireJsonValue({ data, content }: Pick<Output<"cache.read">, "data" | "content">): RawJson {
  if (data !== undefined) return data;
  throw new MufakatError("bad_reply", `The value is ${content?.type}, not JSON: use cluster.call("cache.read").`);
}
