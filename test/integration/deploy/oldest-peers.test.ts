/** Runs the tests of `mufakat/hono`, `mufakat/keyv` and `mufakat/socket.io` with the oldest versions that the manual allows. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { Keyv } from "keyv";
import packageJson from "../../../package.json" with { type: "json" };
import { keyvStore } from "../../../src/library/keyv/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { installLocked, runIn } from "../../support/consumer-projects.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const PRELOAD = join(projectRoot, "test/support/preloads/swapped-modules.ts");
/** Each file, and a pattern for the names of its tests that use Hono. */
const HONO_TESTS = [
  ["test/conformance/client/memory.test.ts", "^hono in memory"],
  ["test/unit/library/client/serverless.test.ts", "^the middleware|^waitUntil"],
  ["test/unit/library/client/hono-idempotent.test.ts", "."],
  ["test/unit/node/server/push/delivery.test.ts", "^pushed"],
  ["test/unit/node/server/push/read-bodies.test.ts", "."],
];

test("a new peer or range needs a test of its oldest version", () => {
  // docs/internals/testing.md says where those of BullMQ and Next.js run.
  expect(packageJson.peerDependencies).toEqual({
    bullmq: "*",
    hono: ">=4",
    keyv: "*",
    next: "*",
    "socket.io-adapter": "*",
  });
});

describe.if(has("registry"))("the oldest peers", () => {
  const folder = temporaryDirectory();
  beforeAll(() => installLocked(folder.path, "oldest-peers", "--ignore-scripts"), 600_000);
  afterAll(() => folder[Symbol.dispose]());

  const own = (name: string): string => Bun.resolveSync(name, projectRoot);
  const old = (name: string): string => Bun.resolveSync(name, folder.path);

  async function expectToPass(file: string, names: string, swaps: Record<string, string>): Promise<void> {
    const command = [process.execPath, "test", "--timeout=60000", `--preload=${PRELOAD}`, "-t", names, `./${file}`];
    const output = await runIn(projectRoot, "env", `MUFAKAT_TEST_SWAPS=${JSON.stringify(swaps)}`, ...command);
    expect(output).toMatch(/^ *[1-9]\d* pass$/m);
  }

  // 4.8.3 is the last version whose `json()` forgets the text of the body.
  describe.each(["hono-4.0", "hono-4.8"])("%s", (hono) => {
    test.each(HONO_TESTS)("passes %s", (file, names) =>
      expectToPass(file, names, { [own("hono")]: old(hono), [own("hono/validator")]: old(`${hono}/validator`) }),
    );
  });

  test("Keyv 5.5.3 and 6.1 pass the tests of the store", () =>
    expectToPass("test/unit/library/keyv/keyv.test.ts", "^Keyv", {
      [Bun.resolveSync("keyv", own("cache-manager"))]: old("keyv-5.5"),
      [own("keyv")]: old("keyv-6.1"),
    }));

  test(
    "Socket.IO 4.8.0 passes the tests of the adapter",
    () =>
      expectToPass("test/unit/library/socket-io/adapter.test.ts", ".", {
        [own("socket.io")]: old("socket.io"),
        [own("socket.io-adapter")]: old("socket.io-adapter"),
      }),
    180_000,
  );

  test("Keyv 5.0, which lacks much of what those tests call, keeps, expires and deletes values", async () => {
    // The ES module of this version does not load.
    const OldKeyv = createRequire(join(folder.path, "package.json"))("keyv-5.0") as typeof Keyv;
    await using cluster = memoryCluster();
    const open = (namespace: string): Keyv => new OldKeyv(keyvStore(cluster), { namespace });
    const [one, other] = [open("a"), open("b")];
    await Promise.all([one.set("short", 1, 60_000), one.set("long", 2), one.set("deleted", 3), other.set("long", 4)]);
    expect([await one.get("short"), await one.delete("deleted")]).toEqual([1, true]);
    await cluster.advance(61_000);
    expect(await one.get(["short", "long", "deleted"])).toEqual([undefined, 2, undefined]);
    await one.clear();
    expect([await one.has("long"), await other.get("long")]).toEqual([false, 4]);
  });
});
