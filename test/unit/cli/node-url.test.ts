import { describe, expect, test } from "bun:test";
import { parseUrl } from "../../../src/node/settings/addresses.ts";
import { nodeUrls } from "../../../src/cli/support/cluster/node-url.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { LockNode } from "../../support/locks/lock-node.ts";

describe("the address of a node", () => {
  test.each([
    ["127.0.0.1:8001", "http://127.0.0.1:8001"],
    ["[::1]:8001", "http://[::1]:8001"],
    ["node1.example.com:8001/", "http://node1.example.com:8001"],
    ["LOCALHOST:8001", "http://localhost:8001"],
    ["http://127.0.0.1:8001", "http://127.0.0.1:8001"],
    ["HTTP://127.0.0.1:8001/cluster", "http://127.0.0.1:8001"],
    [" http://node1 ", "http://node1"],
  ])("is read from %p", (text, origin) => {
    expect(parseUrl(text, "--url")).toBe(origin);
  });

  test.each(["nonsense", "", "127.0.0.1:99999", "ftp://127.0.0.1:8001", "wss://127.0.0.1:8001", "8001"])(
    "is not %p",
    (text) => expect(() => parseUrl(text, "--url")).toThrow(/^--url must /),
  );

  test("may be one of several", () => {
    expect(nodeUrls("127.0.0.1:8001, http://127.0.0.1:8002,127.0.0.1:8001,", {})).toEqual([
      "http://127.0.0.1:8001",
      "http://127.0.0.1:8002",
    ]);
  });

  test("is accepted in the form that `status` prints", async () => {
    await using node = new LockNode();
    const { host } = new URL(node.url);
    expect((await cli(["healthcheck", "--url", host])).code).toBe(0);
    expect((await cli(["lock", "ls"], { environment: { MUFAKAT_URL: host } })).code).toBe(0);
  });
});
