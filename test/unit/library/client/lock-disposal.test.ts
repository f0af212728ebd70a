import { expect, test } from "bun:test";
import { memoryCluster } from "../../../../src/testing/index.ts";

test("a script may close its client inside await using", async () => {
  const main = async () => {
    const cluster = memoryCluster();
    await using _lock = await cluster.lock("l");
    await cluster.close();
    return "done";
  };
  expect(await main()).toBe("done");
});
