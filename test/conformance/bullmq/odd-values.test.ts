/** Every option and numeric argument, with each odd value, acts as on Redis unless its row says otherwise. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { has } from "../../support/needs.ts";
import { ARGUMENTS } from "./odd-values/arguments.ts";
import { judge } from "./odd-values/judge.ts";
import { NEWER_OPTIONS, OPTIONS } from "./odd-values/options.ts";
import { startStores, type Stores } from "./stores.ts";
import { VERSIONS } from "./versions.ts";

describe.if(has("redis-server")).each(VERSIONS)("odd values with the %s BullMQ", (version, bullmq) => {
  let stores: Stores;
  beforeAll(async () => {
    stores = await startStores();
  });
  afterAll(() => stores[Symbol.asyncDispose]());

  const rows = [...OPTIONS, ...ARGUMENTS, ...(version === "newest" ? NEWER_OPTIONS : [])];
  test.each(rows.map((row) => [row.name, row] as const))("%s acts as on Redis, or as its row says", async (_, row) => {
    const faults = await judge(bullmq, stores, row);
    if (faults.length > 0) expect.unreachable(faults.join("\n"));
  });
});
