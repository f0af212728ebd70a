import { statSync } from "node:fs";
import { CacheError } from "../../engine/cache/cache-backend.ts";
import type { CacheStore, StoredValue } from "../../engine/cache/cache-store.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { TextError } from "../../../api/text/decode.ts";
import { readMembersFile } from "../../../api/text/read-file.ts";
import { nodeLimits } from "../../limits.ts";

/** A cache origin that serves the members of a JSON object in a file. The file is reloaded when it changes. */
export class FileOrigin implements CacheStore {
  readonly servedBy = "origin";
  private values: ReadonlyMap<string, Uint8Array> = new Map();
  private readAt = "";

  /** @throws {StartError} if the file is unreadable or invalid */
  constructor(private readonly path: string) {
    try {
      this.refresh();
    } catch (error) {
      throw new StartError(`${path} cannot be the origin of the cache: it ${reasonOf(error)}.`);
    }
  }

  async load(key: string): Promise<StoredValue | undefined> {
    try {
      this.refresh();
    } catch (error) {
      const message = `The cache origin file ${reasonOf(error)}.`;
      throw new CacheError("store_unavailable", undefined, message);
    }
    const body = this.values.get(key);
    if (body === undefined) return undefined;
    return {
      value: { body, contentType: "application/json" },
      version: undefined,
      expiresInMs: nodeLimits.originTtlMs,
    };
  }

  private refresh(): void {
    const { mtimeMs, size, ino } = statSync(this.path);
    const changed = `${mtimeMs} ${size} ${ino}`;
    if (changed === this.readAt) return;
    this.values = valuesIn(this.path);
    this.readAt = changed;
  }
}

function valuesIn(path: string): Map<string, Uint8Array> {
  const bounds = { maxDepth: limits.maxJsonDepth, maxFields: nodeLimits.maxFileKeys };
  const values = readMembersFile(path, nodeLimits.maxOriginFileBytes, bounds);
  for (const [key, value] of values) {
    if (value.length > limits.maxBodyBytes) {
      throw new TextError(`has ${JSON.stringify(key.slice(0, 64))} with more than ${limits.maxBodyBytes} bytes`);
    }
    // Copy the bytes, because a view would keep the whole file in memory.
    values.set(key, value.slice());
  }
  return values;
}

function reasonOf(error: unknown): string {
  if (error instanceof TextError) return error.message;
  const code = error instanceof Error && "code" in error ? error.code : error;
  return `cannot be read: ${code === "ENOENT" ? "there is no such file" : String(code)}`;
}
