import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { operation } from "../operation.ts";
import { CacheData, CacheKey, CacheTtl, confirmedFields, entryFields, IfVersion, writtenFields } from "./fields.ts";

const listError = `must be a list of 1 to ${limits.maxCacheOperations} operations`;
const if_version = IfVersion.optional();

const step = z.discriminatedUnion(
  "op",
  [
    z.strictObject({ op: z.literal("get"), key: CacheKey }),
    z.strictObject({ op: z.literal("set"), key: CacheKey, data: CacheData, ttl: CacheTtl.optional(), if_version }),
    z.strictObject({ op: z.literal("delete"), key: CacheKey, if_version }),
  ],
  { error: 'must have an op: "get", "set" or "delete"' },
);

export type CacheStep = z.output<typeof step>;

/** The error that the step would return as a single request. */
const failure = z.strictObject({
  code: z.string(),
  message: z.string(),
  details: z.record(z.string(), z.unknown()).optional(),
});

function hasSet(input: unknown): boolean {
  const operations = (input as { readonly operations?: unknown } | null | undefined)?.operations;
  return Array.isArray(operations) && operations.some((each: { readonly op?: unknown } | null) => each?.op === "set");
}

export const runCacheBatch = operation({
  name: "cache.batch",
  summary:
    "Read, write and delete several values in one request. Steps are independent; those on one key run in order.",
  input: () =>
    z.strictObject({
      operations: z
        .array(step, { error: listError })
        .min(1, { error: listError })
        .max(limits.maxCacheOperations, { error: listError }),
    }),
  output: () =>
    z.strictObject({
      /** In the order of the request. */
      results: z
        .array(
          z.discriminatedUnion("status", [
            z.strictObject({ status: z.literal("found"), ...entryFields }),
            z.strictObject({ status: z.literal("data updated"), ...writtenFields }),
            z.strictObject({ status: z.enum(["deleted", "absent"]), key: z.string(), ...confirmedFields }),
            z.strictObject({ status: z.literal("failed"), key: z.string(), error: failure }),
          ]),
        )
        .readonly(),
    }),
  errors: [],
  access: {
    role: "reader",
    scope: "cache",
    names: ({ operations }) => operations.map(({ key }) => key),
    raised: {
      role: "writer",
      what: "A batch with `set` or `delete`",
      when: ({ operations }) => operations.some(({ op }) => op !== "get"),
    },
  },
  retry: "unsafe",
  overwrites: ({ operations }) => operations.some(({ op }) => op !== "get"),
  audit: false,
  stores: hasSet,
  payload: { list: "operations", member: "data" },
  returnsPayload: true,
});
