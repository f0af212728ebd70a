import { describe, expect, test } from "bun:test";
import { shownPattern } from "../../routes/http/input.ts";
import { appOver } from "../support/http/app.ts";
import { LedgerHosts } from "../support/ledger/ledger-hosts.ts";
import { LocalControlGroup } from "../support/engine/local-control-group.ts";
import { localQueues } from "../support/queues/local-queues.ts";
import { MemoryCache } from "../support/cache/memory-cache.ts";
import { readExchanges, replay, type Send } from "../support/releases/replay-compatibility.ts";

const markdown = await Bun.file(new URL("compatibility-exchanges.md", import.meta.url)).text();
const exchanges = readExchanges(markdown);

function node(): { group: LocalControlGroup; app: ReturnType<typeof appOver>["app"]; send: Send } {
  const group = new LocalControlGroup();
  const ledger = new LedgerHosts(1, { runs: true }).service(0);
  const { app } = appOver(group, undefined, localQueues(), new MemoryCache(), ledger);
  return { group, app, send: async (path, init) => app.request(path, init) };
}

describe("the pinned HTTP exchanges", () => {
  test("match a node's replies twice in a row and leave no locks or sessions", async () => {
    const { group, send } = node();
    await replay(exchanges, send);
    await replay(exchanges, send);
    expect(group.state.locks.counts).toMatchObject({ locks: 0, semaphores: 0, holds: 0, waiters: 0, sessions: 0 });
  });

  test("cover every route", () => {
    const shown = exchanges.map(({ method, target }) => `${method} ${target.replace(/\?.*/, "")}`);
    for (const { method, path } of node().app.routes) {
      if (method === "ALL" || method === "OPTIONS" || path.startsWith("/v1") || (path.endsWith("/") && path !== "/"))
        continue;
      const asked = shownPattern(path).replaceAll(/:\w+/g, "[^/]+");
      const pattern = new RegExp(`^${method} ${asked}$`);
      expect([path, shown.some((request) => pattern.test(request))]).toEqual([path, true]);
    }
  });
});

describe("the replay detects", () => {
  const block = (reply: string) => readExchanges(`\`\`\`http\nGET /lock/x\n→ 200\n${reply}\n\`\`\``);
  const fails = (reply: string) => expect(replay(block(reply), node().send)).rejects.toThrow();
  const full =
    '"lock_name": "x", "status": "available", "owners": [], "waiters": [], "holders": [], "queue": [], "revision": 0, "as_of_index": "<integer>"';

  test("an extra field, a missing field, a wrong value and a wrong type", async () => {
    await replay(block(`{${full}, "fencing_token": null}`), node().send);
    await fails(`{${full}}`);
    await fails(`{${full}, "fencing_token": null, "more": 1}`);
    await fails('{"status": "held", "…": "…"}');
    await fails('{"status": "<integer>", "…": "…"}');
    await fails('{"absent": "<string>", "…": "…"}');
  });

  test("a wrong status", async () => {
    await expect(replay(readExchanges("```http\nGET /\n→ 404\n```"), node().send)).rejects.toThrow();
  });
});
