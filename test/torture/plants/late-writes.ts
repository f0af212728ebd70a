/** Planted: a node applies a write however long it has waited (rule Q5). */
import { Dispatcher } from "../../../src/node/server/plumbing/dispatch/dispatcher.ts";
import { patch } from "../../planted/patch.ts";

// Every guard against late writes asks the `sender` that this method gives a request, so this disables all of them.
patch(Dispatcher.prototype, Dispatcher.prototype["hold"], () => () => undefined).apply();
