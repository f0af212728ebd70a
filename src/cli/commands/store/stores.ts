/** The commands that inspect and delete whole stores. */
import { listStores } from "../../../api/stores/views.ts";
import type { Output } from "../../../library/client/operations.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../../support/cli-error.ts";
import { allPages, once } from "../../support/cluster/cluster-client.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { agrees } from "../../support/streams/input.ts";
import { plain, shortDuration, tableText } from "../../support/streams/output.ts";
import { columns } from "../queue/inspect.ts";
import { checkStoreName, requireStore, storeParameter } from "./names.ts";

const PAGE = 1_000;
const FIGURES = "store, keys, dedupe_ids, bytes, effects, blocked_effects";
const KINDS = { queue: "queue", topic: "topic", jobs: "job queue" } as const;

export const statsCommand = clientCommand({
  brief: "Show a store's size and its waiting effects",
  details: [
    "An effect is a committed message, event or job that has not reached its target yet. It is blocked while the " +
      "target refuses it, for example because a queue is full. An unknown store appears empty.",
  ],
  json: `{${FIGURES}, targets: [{kind, target, effects, bytes, age_ms, blocked_by, advice}]}`,
  args: [storeParameter],
  async run(context, store) {
    await checkStoreName(context, store);
    const statistics = await context.call("stores.stats", { store });
    context.print(statistics, () => statisticsText(context, statistics));
  },
});

export const storeLsCommand = clientCommand({
  brief: "List stores",
  json: `{stores: [{${FIGURES}}]}`,
  flags: {
    prefix: fieldFlag(listStores, "prefix", "List only names with this prefix", "PREFIX"),
    blocked: switchFlag("List only stores whose effects a target refuses"),
    names: switchFlag("Print only the names, one on each line"),
  },
  async run(context) {
    const { prefix, blocked, names } = context.flags;
    const pages = await allPages((after) => context.call("stores.names", { prefix, blocked, after, limit: PAGE }));
    const stores = pages.flatMap((page) => page.stores);
    context.print({ stores }, () => {
      if (names) return stores.map(({ store }) => plain`${store}\n`).join("");
      if (stores.length === 0) return blocked ? "found no store with blocked effects\n" : "found no store\n";
      const rows = stores.map((each) => [
        each.store,
        ...[each.keys, each.dedupe_ids, each.bytes, each.effects, each.blocked_effects].map(String),
      ]);
      return tableText(context, ["store", "keys", "dedupe ids", "bytes", "effects", "blocked"], rows);
    });
  },
});

export const dropCommand = clientCommand({
  brief: "Delete a store with all its keys and dedupe ids",
  details: [
    "Needs the role operator, and at a terminal asks first. The store's committed effects still reach their targets.",
  ],
  json: "{status, store, keys}",
  args: [storeParameter],
  flags: { yes: switchFlag("Delete without asking") },
  async run(context, store) {
    const { keys } = await requireStore(context, store);
    const asks = context.isInteractive && !context.flags.yes && !context.json;
    if (asks && !(await agrees(context, plain`Delete ${store} with ${keys} keys?`))) {
      throw new CliError("cancelled", "The store is not deleted.");
    }
    const result = await context.call("stores.drop", { store }, once());
    context.print(result, plain`deleted ${store} with ${result.keys} keys\n`);
  },
});

function statisticsText(context: CliContext, statistics: Output<"stores.stats">): string {
  const { store, keys, dedupe_ids, bytes, effects, blocked_effects, targets } = statistics;
  const figures = columns({ store, keys, dedupe_ids, bytes, effects, blocked_effects });
  if (targets.length === 0) return figures;
  const rows = targets.map((each) => [
    each.target,
    KINDS[each.kind],
    String(each.effects),
    String(each.bytes),
    shortDuration(each.age_ms),
    each.blocked_by ?? "",
  ]);
  const table = tableText(context, ["target", "kind", "effects", "bytes", "oldest", "blocked by"], rows);
  const remedies = targets.map(({ kind, target, advice }) =>
    advice === undefined ? "" : plain`\n${KINDS[kind]} ${target}: ${advice}\n`,
  );
  return `${figures}\n${table}${remedies.join("")}`;
}
