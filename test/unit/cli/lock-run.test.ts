import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { clusterClient } from "../../../src/cli/support/cluster/cluster-client.ts";
import { takeLock } from "../../../src/cli/commands/lock-run/take-lock.ts";
import { isIgnored } from "../../../src/cli/support/process-signals.ts";
import { cli, TestSignals } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { LockNode } from "../../support/locks/lock-node.ts";
import { success } from "../../support/cluster/node-client.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

let node: LockNode;
const directory = temporaryDirectory();

beforeAll(() => {
  node = new LockNode();
});

afterAll(async () => {
  await node.stop();
  directory[Symbol.dispose]();
});

const run = (inputs: readonly string[], parts: Parameters<typeof cli>[1] = {}) =>
  cli(["lock", "run", ...inputs], { environment: { ...process.env, MUFAKAT_URL: node.url }, ...parts });

const script = (text: string): string[] => ["--", "sh", "-c", text];

function file(name: string): string {
  return join(directory.path, name);
}

async function written(name: string): Promise<string> {
  const path = file(name);
  return eventually(() => existsSync(path) && readFileSync(path, "utf8").trim(), { what: `${name} is written` });
}

/** Whether the process is running. A zombie does not count. */
function runs(processId: string): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${processId}/status`, "utf8"));
  } catch {
    return false;
  }
}

const free = async (lock: string) => expect((await node.client.inspect(lock)).body.status).toBe("available");

describe("lock run", () => {
  test("passes arguments unchanged and returns the command's exit code", async () => {
    expect(await run(["code", ...script("exit 42")])).toEqual({ code: 42, stdout: "", stderr: "" });
    const out = file("arguments");
    const inputs = ["--", "sh", "-c", `printf '%s|' "$@" > '${out}'`, "x", "--ttl", "--", "a b"];
    expect((await run(["--ttl", "5", "code", ...inputs])).code).toBe(0);
    expect(readFileSync(out, "utf8")).toBe("--ttl|--|a b|");
    await free("code");
  });

  test("exits 128 + n when signal n kills the command", async () => {
    expect((await run(["signal", ...script("kill -9 $$")])).code).toBe(137);
  });

  test("holds the lock while the command runs and describes it in the environment", async () => {
    const out = file("environment");
    const variables = "$MUFAKAT_LOCK $MUFAKAT_FENCING_TOKEN $MUFAKAT_LOCK_SESSION";
    const running = run([
      "a/b",
      ...script(`echo "${variables}" > '${out}.1'; mv '${out}.1' '${out}'; while [ -e '${out}' ]; do sleep 0.02; done`),
    ]);
    const [lock, token, session = ""] = (await written("environment")).split(" ");
    const { body } = await node.client.inspect("a/b");
    expect([lock, token]).toEqual(["a/b", String(body.fencing_token)]);
    expect(body).toMatchObject({ status: "held", type: "exclusive", owners: [expect.stringMatching(/^session-\d+@/)] });
    const listed = await cli(["lock", "ls", "--url", node.url]);
    expect(listed.stdout).toContain(`@${hostname()}:${process.pid} `);
    expect((await node.client.keepalive(session)).status).toBe(200);
    await Bun.file(out).delete();
    expect((await running).code).toBe(0);
    expect((await node.client.keepalive(session)).status).toBe(404);
    await free("a/b");
  });

  test("acquires a shared lock with --shared", async () => {
    success(await node.client.acquire("shared", { owner: "a", lock_type: "shared" }));
    expect((await run(["shared", "--shared", "--wait", "0", ...script("exit 3")])).code).toBe(3);
    expect((await run(["shared", "--wait", "0", ...script("exit 3")])).code).toBe(74);
  });

  test("renews its session past the TTL", async () => {
    const running = run(["kept", "--ttl", "1", ...script("sleep 1.6")]);
    await eventually(async () => (await node.client.inspect("kept")).body.status === "held", { what: "the lock" });
    const { code, stderr } = await running;
    expect([code, stderr]).toEqual([0, ""]);
  });
});

describe("lock run on a held lock", () => {
  test("names the holder and exits 74, or with --conflict-exit-code", async () => {
    success(await node.client.acquire("busy", { owner: "a" }));
    const { code, stderr } = await run(["busy", "--wait", "0", ...script("exit 3")]);
    expect(code).toBe(74);
    expect(stderr).toMatch(/^mufakat: busy is held by a \(exclusive for \d+ ms\)\.\n$/);
    const flags = ["busy", "--wait", "0", "--conflict-exit-code", "9"];
    expect((await run([...flags, ...script("exit 3")])).code).toBe(9);
    expect(node.group.state.locks.counts).toMatchObject({ sessions: 0, waiters: 0 });
  });

  test("replaces control characters in the holder's name", async () => {
    success(await node.client.acquire("hostile", { owner: "\u001b]0;x\u0007\u001b[31mroot\n" }));
    const { code, stderr } = await run(["hostile", "--wait", "0", ...script("exit 3")]);
    expect(code).toBe(74);
    expect(stderr).toMatch(/^mufakat: hostile is held by \P{Cc}+root\P{Cc}+\.\n$/u);
  });

  test("waits until --wait expires", async () => {
    success(await node.client.acquire("slow", { owner: "a" }));
    const startedAtMs = performance.now();
    expect((await run(["slow", "--wait", "0.2", ...script("exit 3")])).code).toBe(74);
    expect(performance.now() - startedAtMs).toBeGreaterThanOrEqual(200);
  });

  test("acquires it after the release, with a larger token", async () => {
    const { fencing_token: before } = success(await node.client.acquire("next", { owner: "a" }));
    const running = run(["next", "--ttl", "1", ...script(`echo $MUFAKAT_FENCING_TOKEN > '${file("next")}'`)]);
    await eventually(async () => (await node.client.inspect("next")).body.waiters.length === 1, { what: "a waiter" });
    // The session must be renewed while it waits: it outlives this lock, which has a longer TTL.
    success(await node.client.acquire("witness", { owner: "a", ttl: 1.2 }));
    success(await node.client.acquire("witness", { owner: "b", timeout: 30 }));
    success(await node.client.release("next", { owner: "a" }));
    expect((await running).code).toBe(0);
    expect(Number(await written("next"))).toBeGreaterThan(before);
  });

  test("keeps its queue position across requests", async () => {
    success(await node.client.acquire("steps", { owner: "a" }));
    const taking = takeLock({
      client: clusterClient({ urls: [node.url] }),
      name: "steps",
      lockType: "exclusive",
      ttlMs: 10_000,
      graceMs: 1_000,
      deadlineMs: Number.POSITIVE_INFINITY,
      stepMs: 1_000,
      signal: new AbortController().signal,
    });
    await eventually(async () => (await node.client.inspect("steps")).body.queue.length === 1, { what: "a waiter" });
    const behind = node.client.acquire("steps", { owner: "behind", timeout: 20 });
    const first = async () => (await node.client.inspect("steps")).body.queue[0];
    await eventually(async () => ((await first())?.waiting_for_ms ?? 0) > 3_000, { what: "the place is kept" });
    expect((await first())?.owner).toMatch(/^session-/);
    success(await node.client.release("steps", { owner: "a" }));
    const taken = await taking;
    if (taken.type !== "granted") throw new Error(`expected a grant, got ${taken.type}`);
    expect(await taken.keeper.close()).toBe(true);
    expect(success(await behind).fencing_token).toBeGreaterThan(taken.fencingToken);
  });
});

describe("a command that cannot be started", () => {
  test("exits 126 or 127 as in a shell, and releases the lock", async () => {
    for (const missing of [file("nowhere"), "no-such-command", ""]) {
      const sentence = `mufakat: cannot run "${missing}": command not found.\n`;
      expect(await run(["start", "--", missing])).toEqual({ code: 127, stdout: "", stderr: sentence });
    }
    writeFileSync(file("text"), "no program", { mode: 0o600 });
    writeFileSync(file("foreign"), "#!/no/such/interpreter\n", { mode: 0o700 });
    expect(await run(["start", "--", file("text")])).toMatchObject({
      code: 126,
      stderr: expect.stringContaining("it is not executable"),
    });
    expect(await run(["start", "--", directory.path])).toMatchObject({ code: 126 });
    expect(await run(["start", "--", file("foreign")])).toMatchObject({
      code: 126,
      stderr: expect.stringContaining("the interpreter in its #! line does not exist"),
    });
    expect(await run(["start", "--", "true", "x".repeat(3_000_000)])).toMatchObject({
      code: 126,
      stderr: expect.stringContaining("too long"),
    });
    await free("start");
    expect(node.group.state.locks.counts.sessions).toBe(0);
  });

  test("falls back to sh if it is a script without #!", async () => {
    writeFileSync(file("plain"), `echo "$0 $1" > '${file("plain-out")}'\nexit 4\n`, { mode: 0o700 });
    expect((await run(["plain", "--", file("plain"), "a b"])).code).toBe(4);
    expect(await written("plain-out")).toBe(`${file("plain")} a b`);
  });
});

describe("losing the lock", () => {
  test("stops the whole process group, escalates to SIGKILL and exits 75", async () => {
    const pids = file("lost");
    const inner = `trap '' TERM; echo $MUFAKAT_LOCK_SESSION $$ > '${pids}.1'; mv '${pids}.1' '${pids}'; while :; do sleep 0.05; done`;
    const running = run(["lost", "--ttl", "2", "--grace", "0.2", ...script(`sh -c "$0"; exit 0`), inner]);
    const [session = "", pid = ""] = (await written("lost")).split(" ");
    expect(runs(pid)).toBe(true);
    success(await node.client.closeSession(session));
    const { code, stderr } = await running;
    expect([code, stderr]).toEqual([75, "mufakat: lost was lost: its session has ended; stopping the command.\n"]);
    await eventually(() => !runs(pid), { what: "the end of the inner process" });
  });

  test.each([
    ["stops the command at the next renewal", "3", "exclusive"],
    ["stops a shared holder too", "3", "shared"],
    ["fails a command that ends before the next renewal", "600", "exclusive"],
  ] as const)("to an operator %s", async (_, ttl, lock_type) => {
    const name = `freed-${ttl}-${lock_type}`;
    const work = `echo $MUFAKAT_FENCING_TOKEN > '${file(name)}'; while [ -e '${file(name)}' ]; do sleep 0.02; done`;
    const running = run([name, "--ttl", ttl, ...(lock_type === "shared" ? ["--shared"] : []), ...script(work)]);
    expect((await cli(["lock", "release", name, "--token", await written(name), "--url", node.url])).code).toBe(0);
    success(await node.client.acquire(name, { owner: "next", lock_type }));
    if (ttl === "600") await Bun.file(file(name)).delete();
    const cause = ttl === "600" ? "before the command exited" : "it was released";
    expect(await running).toMatchObject({ code: 75, stderr: expect.stringContaining(cause) });
    expect((await node.client.inspect(name)).body.owners).toEqual(["next"]);
  });

  test("in an outage stops the command by its own deadline", async () => {
    await using mortal = new LockNode();
    const out = file("cut");
    const running = run(["cut", "--ttl", "1", "--url", mortal.url, ...script(`: > '${out}'; exec sleep 30`)]);
    await eventually(() => existsSync(out), { what: "the command" });
    await mortal.stop();
    const { code, stderr } = await running;
    expect([code, stderr]).toEqual([
      75,
      "mufakat: cut was lost: its session could not be renewed in time; stopping the command.\n",
    ]);
  });
});

describe("a stop signal", () => {
  test("cancels the wait and removes the waiter", async () => {
    success(await node.client.acquire("stop", { owner: "a" }));
    const signals = new TestSignals();
    const running = run(["stop", ...script("exit 3")], { signals });
    await eventually(async () => (await node.client.inspect("stop")).body.waiters.length === 1, { what: "a waiter" });
    signals.send("SIGTERM");
    expect(await running).toEqual({ code: 143, stdout: "", stderr: "" });
    expect(node.group.state.locks.counts).toMatchObject({ sessions: 0, waiters: 0 });
  });

  test("is forwarded to the running command", async () => {
    const signals = new TestSignals();
    const text = `trap 'exit 7' INT; : > '${file("traps")}'; while :; do sleep 0.02; done`;
    const running = run(["stop2", ...script(text)], { signals });
    await eventually(() => existsSync(file("traps")), { what: "the command" });
    signals.send("SIGINT");
    expect((await running).code).toBe(7);
    await free("stop2");
  });

  test("from a terminal is not delivered twice", async () => {
    const signals = new TestSignals();
    const text = `trap 'exit 7' INT; trap 'exit 8' TERM; : > '${file("typed")}'; while :; do sleep 0.02; done`;
    const running = run(["stop3", ...script(text)], { signals, hasTerminal: true });
    await eventually(() => existsSync(file("typed")), { what: "the command" });
    signals.send("SIGINT");
    signals.send("SIGTERM");
    expect((await running).code).toBe(8);
  });
});

describe("a signal that was ignored from the start", () => {
  test("is detected from the SigIgn mask", () => {
    const status = "Name:\tmufakat\nSigIgn:\t0000000001001001\nSigCgt:\t0000000188004006\n";
    expect([1, 2, 13, 15].map((number) => isIgnored(status, number))).toEqual([true, false, true, false]);
    expect(isIgnored("", 1)).toBe(false);
  });

  test("is not forwarded and does not cancel the wait", async () => {
    const signals = new TestSignals();
    const text = `trap 'exit 8' TERM; : > '${file("nohup")}'; while :; do sleep 0.02; done`;
    const running = run(["nohup", ...script(text)], { signals, ignores: (signal) => signal === "SIGHUP" });
    await eventually(() => existsSync(file("nohup")), { what: "the command" });
    signals.send("SIGHUP");
    signals.send("SIGTERM");
    expect((await running).code).toBe(8);
  });
});

describe("lock run without a usable command line or cluster", () => {
  test.each([
    [["x"], 'lock run needs a command after "--"'],
    [["x", "--"], 'lock run needs a command after "--"'],
    [["--", "sh", "x"], "NAME is missing"],
    [["a", "b", "--", "true"], 'unexpected argument "b"'],
    [["--json", "x", "--", "true"], "unknown flag --json"],
    [["--ttl", "0.5", "x", "--", "true"], "--ttl must be a number of seconds from 1 to 86400"],
    [["--wait", "-1", "x", "--", "true"], "--wait must be a number of seconds"],
    [["--conflict-exit-code", "256", "x", "--", "true"], "--conflict-exit-code must be a number from 0 to 255"],
    [["--grace", "16", "x", "--", "true"], "--grace must be at most half of --ttl"],
    [["x", "ls", "-l"], 'lock run needs a command after "--"'],
    [["x", "ls", "--ttl", "9"], 'lock run needs a command after "--"'],
    [["..", "--", "true"], 'a lock cannot be named ".."'],
    [["", "--", "true"], "the name of a lock must be text of 1 to 512 bytes"],
    [["x".repeat(513), "--", "true"], "the name of a lock must be text of 1 to 512 bytes"],
  ])("%p is refused with one sentence", async (inputs, sentence) => {
    const { code, stderr } = await run(inputs);
    expect(code).toBe(64);
    expect(stderr).toContain(sentence);
    expect(stderr.trim().split("\n")).toHaveLength(1);
  });

  test("exits 69 if no node answers", async () => {
    await using gone = new LockNode();
    await gone.stop();
    const { code, stderr } = await run(["x", "--wait", "0", "--url", gone.url, "--", "true"]);
    expect(code).toBe(69);
    expect(stderr).toMatch(/^mufakat: x was not acquired: http[^\n]*\n$/);
  });

  test("prints help without a command", async () => {
    expect(await run(["--help"])).toMatchObject({ code: 0, stdout: expect.stringContaining("-- COMMAND [ARG…]") });
  });
});
