/** The names of stores and keys on the command line. */
import { Key, KeyPart } from "../../../api/stores/fields.ts";
import { mistypedName } from "../../../api/text/spelling.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import type { Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { check, nameText, SEARCHED_NAMES } from "../../support/cluster/unknown-queues.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";
import { fieldParser, optionalFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";

export const storeParameter = { brief: "Name of the store", placeholder: "STORE" } as const;
export const keyParameter = { brief: "The key", placeholder: "KEY", parse: fieldParser("KEY", () => Key) } as const;

export const prefixFlag = optionalFlag(
  "Only keys with this prefix",
  "PREFIX",
  fieldParser("--prefix", () => KeyPart),
);

/** A store exists while it holds anything. */
function exists({ keys, dedupe_ids: ids, effects }: Output<"stores.stats">): boolean {
  return keys + ids + effects > 0;
}

/**
 * Warns of a store that does not exist, which the cluster treats as an empty one. Call it before the command's own
 * request, which may create the store.
 *
 * @param expects with `new`, the command is a store's usual first use, and warns only of a name that resembles another
 * @throws {CliError} if the name is invalid
 */
export async function checkStoreName(
  context: ClientContext,
  store: string,
  expects: "new" | "any" = "any",
): Promise<void> {
  validName("store", store);
  if (context.json) return;
  const others = await check(async (options) => {
    // Usually the store exists. Its statistics show that and need one shard, whereas a listing needs all shards.
    if (exists(await context.call("stores.stats", { store }, options))) return undefined;
    return storeNames(context, options);
  });
  if (others === undefined || others.includes(store)) return;
  const meant = mistypedName(store, others);
  if (meant === undefined && expects === "new") return;
  context.warn(missingText(store, meant));
}

/**
 * For a command that would seem to work on a mistyped name.
 *
 * @param remedy follows the error's message
 * @throws {CliError} if the name is invalid, or the store does not exist
 */
export async function requireStore(
  context: ClientContext,
  store: string,
  remedy = "",
): Promise<Output<"stores.stats">> {
  validName("store", store);
  const statistics = await context.call("stores.stats", { store });
  if (exists(statistics)) return statistics;
  const others = await check((options) => storeNames(context, options));
  throw new CliError("not_found", missingText(store, mistypedName(store, others ?? [])) + remedy);
}

async function storeNames(context: ClientContext, options: CallOptions): Promise<string[]> {
  const { stores } = await context.call("stores.names", { limit: SEARCHED_NAMES }, options);
  return stores.map((each) => each.store);
}

function missingText(store: string, meant: string | undefined): string {
  return `found no store ${nameText(store, meant)}; "mufakat store ls" lists the stores.`;
}
