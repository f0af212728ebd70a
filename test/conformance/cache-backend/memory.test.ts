import { appOver } from "../../support/http/app.ts";
import { HttpCache } from "../../support/cache/http-cache.ts";
import { LocalControlGroup } from "../../support/engine/local-control-group.ts";
import { MemoryCache } from "../../support/cache/memory-cache.ts";
import { describeCache } from "./describe-cache.ts";

const nothing = { [Symbol.asyncDispose]: async () => undefined };

describeCache({
  name: "a single-node cache",
  open: async () => {
    const cache = new MemoryCache();
    return { nodes: [cache, cache, cache], ...nothing };
  },
});

describeCache({
  name: "a cache over HTTP",
  open: async () => {
    const { app } = appOver(new LocalControlGroup(), undefined, undefined, new MemoryCache());
    const cache = new HttpCache(async (path, init) => app.request(path, init));
    return { nodes: [cache, cache], ...nothing };
  },
});
