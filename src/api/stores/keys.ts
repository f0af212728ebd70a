/** Reading and writing the keys of a store, outside of transactions. */
import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { Switch } from "../names.ts";
import { operation } from "../operation.ts";
import { numbered, ReceiveWait } from "../queues/fields.ts";
import {
  entry,
  incrementOptions,
  Key,
  KeyPart,
  orderedBounds,
  Position,
  ReadLimit,
  setOptions,
  storeChange,
  StoreName,
  storeRead,
  Version,
} from "./fields.ts";

const DEFAULT_PAGE = 100;
const oneKey = { store: StoreName, key: Key };
const written = { store: z.string(), key: z.string(), version: z.string() };

export const getKey = operation({
  ...storeRead,
  name: "stores.get",
  summary: "Get a key's value and version.",
  input: () => z.strictObject(oneKey),
  output: () => z.strictObject({ store: z.string(), ...entry }),
  errors: ["not_found", ...storeRead.errors],
  returnsPayload: true,
});

const keysError = `must be a list of 1 to ${limits.maxStoreReadKeys} keys`;

export const readKeys = operation({
  ...storeRead,
  name: "stores.read",
  summary: "Read several keys atomically.",
  input: () =>
    z.strictObject({
      store: StoreName,
      keys: z.array(Key, { error: keysError }).min(1, { error: keysError }).max(limits.maxStoreReadKeys, {
        error: keysError,
      }),
    }),
  output: () =>
    z.strictObject({
      store: z.string(),
      /** In the order of the request. A key that does not exist has no `value`, and the version `none`. */
      entries: z.array(z.strictObject({ ...entry, value: z.unknown().optional() })).readonly(),
    }),
  returnsPayload: true,
});

export const setKey = operation({
  ...storeChange,
  name: "stores.set",
  summary: "Set a key to any JSON value.",
  input: () => z.strictObject({ ...oneKey, value: AnyJson, ...setOptions, ...numbered }),
  output: () => z.strictObject(written),
  errors: ["version_mismatch", ...storeChange.errors],
  stores: true,
  payload: { whole: "value" },
});

export const deleteKey = operation({
  ...storeChange,
  name: "stores.delete",
  summary: "Delete a key.",
  input: () => z.strictObject({ ...oneKey, if_version: Version.optional(), ...numbered }),
  output: () => z.strictObject({ store: z.string(), key: z.string(), existed: z.boolean() }),
  errors: ["version_mismatch", ...storeChange.errors],
});

export const incrementKey = operation({
  ...storeChange,
  name: "stores.increment",
  summary: "Add to a key's integer value, unless the result would be outside the bounds.",
  input: () =>
    z.strictObject({ ...oneKey, ...incrementOptions, ...numbered }).refine(orderedBounds.check, orderedBounds.params),
  output: () => z.strictObject({ ...written, value: z.int() }),
  errors: ["out_of_range", "not_integer", ...storeChange.errors],
});

export const listKeys = operation({
  ...storeRead,
  name: "stores.list",
  summary: "List keys in the order of their UTF-8 bytes, a page at a time.",
  input: () =>
    z.strictObject({
      store: StoreName,
      prefix: KeyPart.default(""),
      /** Exclusive bounds, which only narrow the prefix. */
      after: KeyPart.default(""),
      before: KeyPart.optional(),
      reverse: Switch.default(false),
      limit: ReadLimit.default(DEFAULT_PAGE),
      /** Leaves out the values. */
      keys_only: Switch.default(false),
    }),
  output: () =>
    z.strictObject({
      store: z.string(),
      /** `bytes` is the size of the value. A page that is not the last can be shorter than `limit`, or empty. */
      entries: z.array(z.strictObject({ ...entry, value: z.unknown().optional(), bytes: z.int() })).readonly(),
      /** The `after` of the next page, or its `before` with `reverse`. Absent on the last page. */
      next: z.string().optional(),
      /** The page shows every change up to this position, and no later one. */
      position: z.string(),
    }),
  returnsPayload: true,
});

export const readChanges = operation({
  ...storeRead,
  name: "stores.changes",
  summary: "Read a store's changes after a position, waiting up to `wait` seconds for the first.",
  input: () =>
    z.strictObject({
      store: StoreName,
      prefix: KeyPart.default(""),
      /** If omitted, the read begins now. */
      after: Position.optional(),
      wait: ReceiveWait.default(0),
    }),
  output: () =>
    z.strictObject({
      store: z.string(),
      /**
       * Whole transactions, oldest first. The changes of one transaction have the same version, which is also a position.
       * A key that was deleted or has expired has no `value`.
       */
      changes: z.array(z.strictObject({ ...entry, value: z.unknown().optional() })).readonly(),
      /** The `after` of the next read. It also advances when there are no changes. Positions are rising integers. */
      next: z.string(),
      /** Changes between `after` and `next` may be missing, so list the keys again. Such a reply has no changes. */
      gap: z.boolean(),
      /** Whether the read has stopped at a limit before the latest change. */
      more: z.boolean(),
    }),
  returnsPayload: true,
});
