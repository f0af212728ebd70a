import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { shortDuration } from "../../../src/cli/support/streams/output.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { LockNode } from "../../support/locks/lock-node.ts";
import { success } from "../../support/cluster/node-client.ts";

let node: LockNode;

beforeAll(() => {
  node = new LockNode();
});

afterAll(async () => {
  await node.stop();
});

const mufakat = (...inputs: string[]) => cli(inputs, { environment: { MUFAKAT_URL: node.url } });

async function gone(): Promise<string> {
  await using stopped = new LockNode();
  return stopped.url;
}

describe("lock ls", () => {
  test("reports that no lock is held", async () => {
    expect(await mufakat("lock", "ls")).toEqual({ code: 0, stdout: "no lock is held\n", stderr: "" });
    expect(JSON.parse((await mufakat("lock", "ls", "--json")).stdout)).toEqual({ locks: [] });
  });

  test("shows holders, tokens, ages and waiter counts, and filters by prefix", async () => {
    const { client } = node;
    const { fencing_token: token } = success(await client.acquire("ls/a", { owner: "alice", ttl: 60 }));
    for (const owner of ["r1", "r2", "r3", "r4"]) success(await client.acquire("ls/b", { owner, lock_type: "shared" }));
    const waiting = client.acquire("ls/a", { owner: "bob", timeout: 30 });
    success(await client.acquire("other", { owner: "carol" }));
    const { stdout } = await mufakat("lock", "ls", "--prefix", "ls/");
    expect(stdout).toMatch(
      new RegExp(`ls/a .* exclusive .* ${token} .* alice .* \\d+ ms .* (1 m 0 s|59\\.\\d s) .* 1 `),
    );
    expect(stdout).toMatch(/ls\/b .* shared .* r1, r2, r3 and 1 more .* 0$/m);
    expect(stdout).not.toContain("other");
    const { locks } = JSON.parse((await mufakat("lock", "ls", "--json")).stdout) as { locks: object[] };
    expect(locks).toMatchObject([
      { lock_name: "ls/a", status: "held", fencing_token: token, queue: [{ owner: "bob" }] },
      { lock_name: "ls/b", owners: ["r1", "r2", "r3", "r4"], holders: { length: 4 } },
      { lock_name: "other" },
    ]);
    success(await client.release("ls/a", { owner: "alice" }));
    success(await waiting);
  });

  test("fetches all pages", async () => {
    const names = Array.from({ length: 1_100 }, (_, i) => `page/${String(i).padStart(4, "0")}`);
    await Promise.all(names.map((name) => node.client.acquire(name, { owner: "p" })));
    const { stdout } = await mufakat("lock", "ls", "--json", "--prefix", "page/");
    const { locks } = JSON.parse(stdout) as { locks: { lock_name: string }[] };
    expect(locks.map((lock) => lock.lock_name)).toEqual(names);
  });

  test("replaces control characters in names", async () => {
    success(await node.client.acquire("evil\x1b[2J", { owner: "\u202ex" }));
    const { stdout } = await mufakat("lock", "ls", "--prefix", "evil");
    expect(stdout).toContain("evil\ufffd[2J");
    for (const control of ["\x1b", "\u202e"]) expect(stdout).not.toContain(control);
  });

  test("exits 69 when no node answers", async () => {
    const { code, stdout, stderr } = await cli(["lock", "ls", "--url", "http://127.0.0.1:1"]);
    expect([code, stdout]).toEqual([69, ""]);
    expect(stderr).toMatch(/^mufakat: http:\/\/127\.0\.0\.1:1 does not answer[^\n]*\n$/);
  }, 120_000);

  test("asks the next of several nodes when one does not answer", async () => {
    const { code } = await cli(["lock", "ls", "--url", `${await gone()},${node.url}`]);
    expect(code).toBe(0);
  });
});

describe("lock release", () => {
  test("releases by owner or session, checks the token and prints the next holder", async () => {
    const { client } = node;
    const { fencing_token: token } = success(await client.acquire("r", { owner: "a" }));
    const { session } = success(await client.openSession(30));
    const waiting = client.acquire("r", { session, timeout: 30 });
    const stale = await mufakat("lock", "release", "r", "--owner", "a", "--fencing-token", String(token + 9));
    expect(stale).toEqual({ code: 1, stdout: "", stderr: "mufakat: This fencing token is stale.\n" });
    const released = await mufakat("lock", "release", "r", "--owner", "a", "--fencing-token", String(token));
    expect(released.code).toBe(0);
    expect(released.stdout).toMatch(/^released r, which a held; granted to session-\d+\n$/);
    success(await waiting);
    const asJson = await mufakat("lock", "release", "r", "--session", session, "--json");
    expect(JSON.parse(asJson.stdout)).toMatchObject({ status: "released", lock_name: "r", granted_to: null });
    expect(await mufakat("lock", "release", "r", "--session", session)).toMatchObject({ code: 1, stdout: "" });
  });

  test("accepts the token or session name that lock ls prints", async () => {
    const { client } = node;
    const { session } = success(await client.openSession(30));
    for (const name of ["hung-1", "hung-2"]) success(await client.acquire(name, { session }));
    const listed = JSON.parse((await mufakat("lock", "ls", "--prefix", "hung", "--json")).stdout) as {
      locks: { fencing_token: number; owners: string[] }[];
    };
    const [first, second] = listed.locks;
    const owner = String(second?.owners[0]);
    const wrong = await mufakat("lock", "release", "hung-2", "--owner", owner);
    expect(wrong).toMatchObject({ code: 1, stderr: expect.stringContaining("pass session-N as `session`") });
    const byToken = await mufakat("lock", "release", "hung-1", "--token", String(first?.fencing_token));
    expect(byToken).toEqual({ code: 0, stdout: `released hung-1, which ${owner} held\n`, stderr: "" });
    expect(await mufakat("lock", "release", "hung-2", "--session", owner)).toMatchObject({ code: 0 });
  });

  test.each([[[]], [["--owner", "a", "--session", "s"]], [["--owner", "a", "--fencing-token", "0"]]])(
    "with %p is refused",
    async (flags) => {
      const { code, stderr } = await mufakat("lock", "release", "r", ...flags);
      expect(code).toBe(64);
      expect(stderr.trim().split("\n")).toHaveLength(1);
    },
  );
});

describe("session close", () => {
  test("closes a session by name and releases its locks and permits", async () => {
    const { client } = node;
    const { session } = success(await client.openSession(30));
    success(await client.acquire("closed", { session }));
    success(await client.acquirePermits("gpu", { limit: 3, session }));
    const [name = ""] = success(await client.locks()).locks["closed"]?.owners ?? [];
    const closed = await mufakat("session", "close", name);
    expect(closed).toEqual({
      code: 0,
      stdout: `${name} was closed, and released closed, permits of gpu\n`,
      stderr: "",
    });
    expect(await mufakat("session", "close", name)).toMatchObject({ code: 1 });
    expect((await client.acquire("closed", { session })).status).toBe(404);
  });
});

describe("semaphore", () => {
  test("shows holders with their tokens, and releases permits by token", async () => {
    expect((await mufakat("semaphore", "show", "pool")).stdout).toBe("no permits are held\n");
    const held = success(await node.client.acquirePermits("pool", { limit: 3, permits: 2, owner: "a" }));
    const { stdout } = await mufakat("semaphore", "show", "pool");
    expect(stdout).toMatch(new RegExp(`^a .* 2 .* ${held.fencing_token} `, "m"));
    expect(stdout).toEndWith("1 of 3 free, 0 waiting\n");
    const released = await mufakat("semaphore", "release", "pool", "--token", String(held.fencing_token));
    expect(released).toEqual({ code: 0, stdout: "released the permits of pool that a held\n", stderr: "" });
  });
});

describe("session ls", () => {
  test("shows names, durations and counts, but no ids", async () => {
    await using other = new LockNode();
    const environment = { MUFAKAT_URL: other.url };
    expect((await cli(["session", "ls"], { environment })).stdout).toBe("no session is open\n");
    const { session } = success(await other.client.openSession(30));
    success(await other.client.acquire("x", { session }));
    const { code, stdout } = await cli(["session", "ls"], { environment });
    expect(code).toBe(0);
    expect(stdout).toMatch(/session-1 .* 30\.0 s .* (30\.0|29\.\d) s .* 1 .* 0$/m);
    const json = (await cli(["session", "ls", "--json"], { environment })).stdout;
    expect(JSON.parse(json)).toEqual({
      sessions: [{ session: "session-1", ttl_ms: 30_000, expires_in_ms: expect.any(Number), holds: 1, waiters: 0 }],
    });
    expect(stdout + json).not.toContain(session);
  });

  test("shows a client's name, which a cursor, a release and a close may include or leave out", async () => {
    await using other = new LockNode();
    const run = (...inputs: string[]) => cli(inputs, { environment: { MUFAKAT_URL: other.url } });
    expect((await other.client.call("POST", "/session?name=a/b")).status).toBe(400);
    for (const lock of ["x", "y", "z"]) {
      const { body } = await other.client.call<{ session: string }>("POST", "/session?name=web-1:7");
      success(await other.client.acquire(lock, { session: body.session }));
    }
    expect((await run("session", "ls")).stdout).toContain("session-1@web-1:7 ");
    const page = await other.client.call("GET", "/sessions?after=session-2@web-1:7");
    expect(page.body).toMatchObject({ sessions: [{ session: "session-3@web-1:7" }] });
    expect((await run("session", "close", "session-1@web-2:7")).code).toBe(1);
    expect((await run("session", "close", "session-1")).stdout).toEndWith("released x\n");
    expect((await run("session", "close", "session-2@web-1:7")).stdout).toEndWith("released y\n");
    expect((await run("lock", "release", "z", "--session", "session-3")).stdout).toContain("which session-3@web-1:7");
  });
});

describe("a duration", () => {
  test.each([
    [0, "0 ms"],
    [999, "999 ms"],
    [1_000, "1.0 s"],
    [59_999, "59.9 s"],
    [60_000, "1 m 0 s"],
    [3_723_000, "1 h 2 m"],
    [90_000_000, "1 d 1 h"],
  ])("of %i ms is shown as %s", (ms, text) => {
    expect(shortDuration(ms)).toBe(text);
  });
});
