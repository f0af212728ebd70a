import { buildRouteMap } from "@stricli/core";
import { exportCommand } from "./store/export.ts";
import { importCommand } from "./store/import.ts";
import { deleteCommand, getCommand, incrementCommand, keysCommand, setCommand } from "./store/keys.ts";
import { dropCommand, statsCommand, storeLsCommand } from "./store/stores.ts";
import { watchCommand } from "./store/watch.ts";

export const storeRoutes = buildRouteMap({
  routes: {
    get: getCommand,
    set: setCommand,
    delete: deleteCommand,
    increment: incrementCommand,
    keys: keysCommand,
    watch: watchCommand,
    export: exportCommand,
    import: importCommand,
    stats: statsCommand,
    ls: storeLsCommand,
    drop: dropCommand,
  },
  aliases: { list: "ls", del: "delete", rm: "delete" },
  docs: { brief: "Read, write, watch, export and import durable keys" },
});
