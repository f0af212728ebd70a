import { z } from "zod";
import { Switch } from "../names.ts";
import { operation } from "../operation.ts";
import { Content } from "./content.ts";
import {
  missReasons,
  CacheData,
  CacheKey,
  CacheTtl,
  changeErrors,
  confirmedFields,
  entryFields,
  IfVersion,
  writtenFields,
} from "./fields.ts";

export const readEntry = operation({
  name: "cache.read",
  summary: "Read a value. It is never older than the last completed write.",
  input: () => z.strictObject({ key: CacheKey }),
  output: () => z.strictObject(entryFields),
  errors: [...missReasons, "store_unavailable"],
  access: { role: "reader", scope: "cache", names: ({ key }) => [key] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

/** A read over HTTP can also return the bare value, and honours `If-Match`. */
export const readEntryOverHttp = {
  ...readEntry,
  input: readEntry.input.extend({
    /** Return only the value, with its content type. */
    raw: Switch.default(false),
  }),
  errors: [...readEntry.errors, "version_mismatch"],
} as const;

export const writeEntry = operation({
  name: "cache.write",
  summary: "Write a JSON value. After the reply, no node returns an older one.",
  input: () =>
    z.strictObject({ key: CacheKey, data: CacheData, ttl: CacheTtl.optional(), if_version: IfVersion.optional() }),
  output: () => z.strictObject({ status: z.literal("data updated"), ...writtenFields, new_data: z.unknown() }),
  errors: changeErrors,
  access: { role: "writer", scope: "cache", names: ({ key }) => [key] },
  retry: "unsafe",
  overwrites: true,
  audit: false,
  stores: true,
  payload: { member: "data" },
  returnsPayload: true,
  echo: "new_data",
});

export const writeContent = operation({
  name: "cache.writeContent",
  summary: "Write a value of any content type, byte for byte.",
  input: () =>
    z.strictObject({
      key: CacheKey,
      content: z.instanceof(Content, { error: "must be sent in the body" }),
      ttl: CacheTtl.optional(),
      if_version: IfVersion.optional(),
    }),
  output: () => z.strictObject({ status: z.literal("data updated"), ...writtenFields, content_type: z.string() }),
  errors: changeErrors,
  access: { role: "writer", scope: "cache", names: ({ key }) => [key] },
  retry: "unsafe",
  overwrites: true,
  audit: false,
  stores: true,
  payload: { content: "content" },
});

export const deleteEntry = operation({
  name: "cache.delete",
  summary: "Delete a value on all nodes.",
  input: () => z.strictObject({ key: CacheKey, if_version: IfVersion.optional() }),
  /** `absent`: the key had no value. */
  output: () => z.strictObject({ status: z.enum(["deleted", "absent"]), key: z.string(), ...confirmedFields }),
  errors: changeErrors,
  access: { role: "writer", scope: "cache", names: ({ key }) => [key] },
  retry: "unsafe",
  overwrites: true,
  audit: false,
});

export const invalidateEntry = operation({
  name: "cache.invalidate",
  summary: "Drop this node's copy of a value without deleting the value.",
  input: () => z.strictObject({ key: CacheKey }),
  /** `absent`: this node had no copy. */
  output: () => z.strictObject({ status: z.enum(["invalidated", "absent"]), key: z.string() }),
  errors: ["home_unreachable", "store_unavailable", "outcome_unknown"],
  access: { role: "writer", scope: "cache", names: ({ key }) => [key] },
  retry: "unsafe",
  audit: false,
});
