/** Planted: a node uses its old count of a rate limit when the key comes back to it (rule C9). */
import { CacheHost } from "../../../src/node/engine/cache/cache-host.ts";
import { patch } from "../../planted/patch.ts";

patch(CacheHost.prototype, CacheHost.prototype.isHomeSince, () => () => true).apply();
