import { expect, test } from "bun:test";
import type { Loaded } from "../../../../src/core/cache/directory-entry.ts";
import type { CacheStore } from "../../../../src/node/engine/cache/cache-store.ts";
import { cacheBacking } from "../../../../src/node/server/features/cache/backing.ts";

test("an unresponsive store fails before the read times out, and its late reply is ignored", async () => {
  const late = Promise.withResolvers<undefined>();
  const store: CacheStore = { servedBy: "store", load: () => late.promise };
  const answers: Loaded[] = [];
  const { promise, resolve } = Promise.withResolvers<void>();
  cacheBacking(store).load("x", "1", (loaded) => {
    answers.push(loaded);
    resolve();
  });
  await promise;
  late.resolve(undefined);
  await Bun.sleep(0);
  expect(answers).toEqual([{ type: "unavailable" }]);
});
