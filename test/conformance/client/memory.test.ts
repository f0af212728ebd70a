import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { type MemoryCluster, memoryCluster } from "../../../src/testing/index.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { clientSuites } from "./subject.ts";

let shared: MemoryCluster;
beforeAll(() => void (shared = memoryCluster()));
afterAll(() => shared.close());

for (const [area, describeArea] of await clientSuites()) {
  describe(`${area} in memory`, () => {
    describeArea({ connect: (options) => shared.connect(options), genesis: () => shared.genesis });
  });
}

describe("an in-memory cluster", () => {
  test("shares its state with its own clients only", async () => {
    await using first = memoryCluster();
    await using second = memoryCluster();
    await first.lock("a");
    expect(await first.connect().tryLock("a")).toBeUndefined();
    expect(await second.tryLock("a")).toBeDefined();
    expect(first.genesis).not.toBe(second.genesis);
  });

  test("closes its clients and refuses new ones", async () => {
    const cluster = memoryCluster();
    const other = cluster.connect();
    await other.status();
    await Promise.all([cluster.close(), cluster.close()]);
    expect(await other.status().catch((error: unknown) => error)).toMatchObject({ code: "closed" });
    expect(() => cluster.connect()).toThrow("The in-memory cluster is closed.");
  });

  test("has a genesis that the server accepts", async () => {
    using folder = temporaryDirectory();
    await Bun.write(`${folder.path}/genesis.json`, shared.genesis);
    expect(readGenesis(`${folder.path}/genesis.json`).nodes).toEqual(["node1"]);
  });
});
