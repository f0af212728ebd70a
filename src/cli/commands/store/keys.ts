/** The commands that read and write keys. */
import { deleteKey, incrementKey, listKeys, setKey } from "../../../api/stores/keys.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { RawJson } from "../../../library/client/json.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldFlag, integerBetween, numberFlag, optionalFlag, switchFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";
import { jsonOf, readAll } from "../../support/streams/input.ts";
import { jsonLine, plain, printable, printExactly } from "../../support/streams/output.ts";
import { checkStoreName, keyParameter, prefixFlag, storeParameter } from "./names.ts";

const MAX_LISTED = 999_999_999;

/** A key, and after a tab its value if it has one. Neither can contain a tab or a line break. */
export function entryLine({ key, value }: { readonly key: string; readonly value?: RawJson }): string {
  return value === undefined ? printable(key) : `${printable(key)}\t${jsonLine(value).replaceAll("\t", " ")}`;
}

export const getCommand = clientCommand({
  brief: "Print a key's value",
  json: "{store, key, value, version, expires_in_ms}",
  exitCodes: "0 printed, 1 the key does not exist, 69 cluster unavailable",
  args: [storeParameter, keyParameter],
  async run(context, store, key) {
    validName("store", store);
    const entry = await context.call("stores.get", { store, key }).catch(async (error: unknown) => {
      if (error instanceof CliError && error.code === "not_found") await checkStoreName(context, store);
      throw error;
    });
    printExactly(context, `${context.json ? jsonLine(entry, { value: true }) : entry.value.text}\n`);
  },
});

export const setCommand = clientCommand({
  brief: "Set a key and print its version",
  details: ["The value is JSON and is stored byte for byte. Without --ttl or --keep-ttl, the key no longer expires."],
  json: "{store, key, version}",
  exitCodes: "0 written, 1 refused, 65 invalid JSON, 69 cluster unavailable or outcome unknown",
  args: [
    storeParameter,
    keyParameter,
    { brief: "The value, as JSON (default: standard input)", placeholder: "JSON", optional: true },
  ],
  flags: {
    ttl: numberFlag(setKey, "ttl", "Seconds until the key expires", "SECONDS"),
    keepTtl: switchFlag("Keep the expiry of an existing key"),
    ifVersion: fieldFlag(
      setKey,
      "if_version",
      'Compare-and-set: write only if the key has this version; "none": only if it does not exist',
      "VERSION",
    ),
  },
  async run(context, store, key, json) {
    const { ttl, keepTtl, ifVersion } = context.flags;
    await checkStoreName(context, store, "new");
    const given = json === undefined ? await readAll(context.input(), "the value") : new TextEncoder().encode(json);
    const input = { store, key, value: jsonOf(given, "the value"), ttl, keep_ttl: keepTtl, if_version: ifVersion };
    const written = await context.call("stores.set", input, once());
    context.print(written, plain`${written.version}\n`);
  },
});

export const deleteCommand = clientCommand({
  brief: "Delete a key",
  details: ["`store drop` deletes a whole store."],
  json: "{store, key, existed}",
  exitCodes: "0 deleted or already absent, 1 refused, 69 cluster unavailable or outcome unknown",
  args: [storeParameter, keyParameter],
  flags: { ifVersion: fieldFlag(deleteKey, "if_version", "Delete only if the key has this version", "VERSION") },
  async run(context, store, key) {
    await checkStoreName(context, store);
    const result = await context.call("stores.delete", { store, key, if_version: context.flags.ifVersion }, once());
    context.print(result, result.existed ? plain`deleted ${key}\n` : plain`${store} has no key ${key}\n`);
  },
});

export const incrementCommand = clientCommand({
  brief: "Add to a key's integer and print the result",
  details: ["A missing key counts as 0. Automatic retries add nothing more, but rerunning the command does."],
  json: "{store, key, version, value}",
  exitCodes: "0 added, 1 out of bounds, not an integer or refused, 69 cluster unavailable or outcome unknown",
  args: [storeParameter, keyParameter],
  flags: {
    by: numberFlag(incrementKey, "by", "The amount, which may be negative (default 1)", "N"),
    min: numberFlag(incrementKey, "min", "Refuse a result below this", "N"),
    max: numberFlag(incrementKey, "max", "Refuse a result above this", "N"),
    ttl: numberFlag(incrementKey, "ttl", "Seconds until the key expires, if this creates it", "SECONDS"),
  },
  async run(context, store, key) {
    const { min = -Infinity, max = Infinity } = context.flags;
    if (max < min) throw new CliError("usage", "--max must not be below --min.");
    await checkStoreName(context, store, "new");
    const result = await context.call("stores.increment", { store, key, ...context.flags }, once());
    context.print(result, plain`${result.value}\n`);
  },
});

export const keysCommand = clientCommand({
  brief: "List a store's keys",
  details: [
    "Prints one key on each line, in the order of their UTF-8 bytes. The listing is no snapshot: for that, use " +
      "`store export`.",
  ],
  json: "lines of {key, version, bytes, expires_in_ms}, and value with --values",
  args: [storeParameter],
  flags: {
    prefix: prefixFlag,
    after: fieldFlag(listKeys, "after", "Only keys above this one", "KEY"),
    before: fieldFlag(listKeys, "before", "Only keys below this one", "KEY"),
    reverse: switchFlag("Begin with the highest key"),
    limit: optionalFlag("List at most this many keys (default: all)", "N", integerBetween("--limit", 1, MAX_LISTED)),
    values: switchFlag("Print each key's value after a tab"),
  },
  async run(context, store) {
    const { prefix, after, before, reverse, limit = Infinity, values } = context.flags;
    await checkStoreName(context, store);
    let range = { prefix, after, before };
    for (let remaining = limit; remaining > 0;) {
      const page = { reverse, keys_only: !values, limit: Math.min(remaining, limits.maxStoreReadKeys) };
      const { entries, next } = await context.call("stores.list", { store, ...range, ...page });
      const lines = entries.map((entry) => (context.json ? jsonLine(entry, { value: true }) : entryLine(entry)));
      if (lines.length > 0) printExactly(context, `${lines.join("\n")}\n`);
      if (!(await context.outputTaken()) || next === undefined) return;
      remaining -= entries.length;
      range = reverse ? { ...range, before: next } : { ...range, after: next };
    }
  },
});
