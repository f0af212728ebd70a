/** Inspecting and deleting whole stores. */
import { z } from "zod";
import { NamePart, PageLimit, Switch } from "../names.ts";
import { operation } from "../operation.ts";
import { numbered } from "../queues/fields.ts";
import { ofStore, storeChange, StoreName, storeRead } from "./fields.ts";

const DEFAULT_PAGE = 100;

const storeFigures = {
  store: z.string(),
  keys: z.int(),
  dedupe_ids: z.int(),
  /** The size of the keys, values and dedupe ids. */
  bytes: z.int(),
  /** The committed messages, events and jobs that have not reached their targets yet. */
  effects: z.int(),
  /** Those of them whose target refuses them. */
  blocked_effects: z.int(),
};

export const storeStatistics = operation({
  ...storeRead,
  name: "stores.stats",
  summary: "Get a store's size, and the effects that wait for their targets. An unknown store appears empty.",
  input: () => z.strictObject({ store: StoreName }),
  output: () =>
    z.strictObject({
      ...storeFigures,
      /** The targets for which effects wait, the longest wait first. */
      targets: z
        .array(
          z.strictObject({
            kind: z.enum(["queue", "topic", "jobs"]),
            target: z.string(),
            effects: z.int(),
            bytes: z.int(),
            /** The age of the oldest effect. */
            age_ms: z.int(),
            /** The limit by which the target refuses the next effect, and what to do about it. */
            blocked_by: z.string().optional(),
            advice: z.string().optional(),
          }),
        )
        .readonly(),
    }),
});

export const listStores = operation({
  ...storeRead,
  name: "stores.names",
  summary: "List stores by name, a page at a time.",
  input: () =>
    z.strictObject({
      prefix: NamePart.default(""),
      /** The last name of the previous page. */
      after: NamePart.default(""),
      limit: PageLimit.default(DEFAULT_PAGE),
      /** Lists only the stores that have blocked effects. */
      blocked: Switch.default(false),
    }),
  output: () =>
    z.strictObject({
      stores: z.array(z.strictObject(storeFigures)).readonly(),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
    }),
  // The request names no store to check. Instead, the reply leaves out the stores that the token may not see.
  access: { role: "reader", scope: "stores", names: () => [] },
});

export const deleteStore = operation({
  ...storeChange,
  name: "stores.drop",
  summary: "Delete a store with all its keys and dedupe ids. Its committed effects still reach their targets.",
  input: () => z.strictObject({ store: StoreName, ...numbered }),
  output: () => z.strictObject({ status: z.literal("deleted"), store: z.string(), keys: z.int() }),
  access: { role: "operator", ...ofStore },
  audit: ["store", "keys"],
});
