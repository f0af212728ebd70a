import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "bun:test";
import { toRedisError, withRemedy } from "../../../../src/node/io/redis/failures.ts";
import { barredBy, durabilityOf, healthOf, refusalOf } from "../../../../src/node/io/redis/server-checks.ts";
import { queueCommands } from "../../../../src/node/io/redis/permissions.ts";
import { projectRoot } from "../../../support/source-files.ts";

const HERE = "redis://here:6379";

describe("a Redis", () => {
  test("that evicts keys is refused with a remedy", () => {
    const evicting = { redis_version: "7.0.15", maxmemory_policy: "volatile-lru" };
    expect(refusalOf(evicting, HERE)).toBe(
      `${HERE} would evict data when its memory is full (maxmemory-policy volatile-lru): set its maxmemory-policy to noeviction.`,
    );
    expect(refusalOf({ ...evicting, maxmemory_policy: "noeviction" }, HERE)).toBeUndefined();
    expect(refusalOf({ "maxmemory-policy": "allkeys-lfu" }, HERE)).toContain("allkeys-lfu");
  });

  test.each([
    ["5.0.14", true],
    ["6.0.20", true],
    ["6.2.0", false],
    ["7.0.15", false],
    ["10.1.0", false],
  ])("of version %s is too old: %p", (version, isOld) => {
    expect(refusalOf({ redis_version: version }, HERE) !== undefined).toBe(isOld);
  });

  test.each([
    [{ redis_version: "7.0.0", redis_mode: "cluster" }, "Redis Cluster"],
    [{ redis_version: "7.2.4", server_name: "valkey", server_mode: "cluster" }, "Valkey Cluster"],
    [{ redis_version: "7.2.4", cluster_enabled: "1" }, "Redis Cluster"],
    [{ redis_version: "7.0.0", redis_mode: "sentinel" }, "Sentinel"],
  ])("that says %j is refused by name: %s", (facts, name) => {
    expect(refusalOf(facts, HERE)).toContain(name);
  });

  test("that hides its configuration is accepted", () => {
    expect(healthOf({}, HERE)).toEqual({
      durability: "redis_memory",
      refusal: undefined,
      isTransient: false,
      notices: [],
    });
  });

  test.each(["slave", "replica"])("that is a %s is refused only temporarily", (role) => {
    expect(healthOf({ role }, HERE)).toMatchObject({ isTransient: true, refusal: expect.stringContaining("replica") });
  });

  test("that denies access yields a remedy, and an unreachable one does not", () => {
    expect(barredBy("NOAUTH HELLO must be called …", HERE)).toContain("requires a password");
    expect(barredBy("WRONGPASS invalid username-password pair", HERE)).toContain("rejects the user name or password");
    expect(barredBy("DENIED Redis is running in protected mode because …", HERE)).toContain("password");
    expect(barredBy("ERR DB index is out of range", HERE)).toContain("database");
    expect(barredBy("ERR SELECT is not allowed in cluster mode", HERE)).toContain("Cluster");
    expect(barredBy("NOPERM this user has no permissions to run the 'select' command", HERE)).toContain("+select");
    expect(barredBy("connect ECONNREFUSED 127.0.0.1:6379", HERE)).toBeUndefined();
  });

  test.each([
    [{ aof_enabled: "1", appendfsync: "always" }, "redis_always"],
    [{ aof_enabled: "1", appendfsync: "everysec" }, "redis_everysec"],
    [{ aof_enabled: "1", appendfsync: "no" }, "redis_memory"],
    [{ aof_enabled: "1" }, "redis_memory"],
    [{ aof_enabled: "0", appendfsync: "always" }, "redis_memory"],
    [{ appendfsync: "always" }, "redis_memory"],
    // INFO is forbidden but CONFIG is allowed.
    [{ appendonly: "yes", appendfsync: "always" }, "redis_always"],
    [{ appendonly: "no", appendfsync: "always" }, "redis_memory"],
    // Nothing is synced during an AOF rewrite.
    [{ aof_enabled: "1", appendfsync: "always", "no-appendfsync-on-rewrite": "yes" }, "redis_memory"],
    [{ aof_enabled: "1", appendfsync: "always", "no-appendfsync-on-rewrite": "no" }, "redis_always"],
  ] as const)("that is set to %j promises %s", (facts, durability) => {
    expect(durabilityOf(facts)).toBe(durability);
  });

  test("with a small output buffer limit yields a notice", () => {
    const limited = (normal: string) =>
      healthOf({ "client-output-buffer-limit": `normal ${normal} slave 1 1 1` }, HERE);
    expect(limited("1048576 0 0").notices).toEqual([expect.stringContaining("client-output-buffer-limit")]);
    expect(limited("0 0 0").notices).toEqual([]);
    expect(limited("67108864 0 0").notices).toEqual([]);
  });

  test("is checked for every command that the queue scripts use", () => {
    const folder = join(projectRoot, "src/node/server/features/queues/redis/lua");
    const all = readdirSync(folder).flatMap((file) => [
      ...readFileSync(join(folder, file), "utf8").matchAll(/\bp?call\('([A-Z]+)'/g),
    ]);
    const called = new Set(all.map(([, command = ""]) => command.toLowerCase()));
    expect(called.size).toBeGreaterThan(15);
    expect([...called].filter((command) => !queueCommands.includes(command))).toEqual([]);
  });
});

describe("a connection error", () => {
  test.each([
    ["self signed certificate in certificate chain", true, "NODE_EXTRA_CA_CERTS"],
    ["connect ETIMEDOUT", true, "redis://"],
    ["write ECONNRESET", false, "rediss://"],
  ])("includes a remedy: %s", (reason, isSecure, remedy) => {
    expect(withRemedy(reason, isSecure)).toStartWith(`${reason}`);
    expect(withRemedy(reason, isSecure)).toContain(remedy);
    expect(withRemedy("connect ECONNREFUSED 127.0.0.1:6379", isSecure)).toBe("connect ECONNREFUSED 127.0.0.1:6379");
  });
});

describe("a Redis failure (rule Q2)", () => {
  const reply = (message: string): Error => Object.assign(new Error(message), { name: "ReplyError" });
  const codeOf = (error: unknown, isChange = true) => toRedisError(error, isChange, HERE)?.code;

  test.each([
    "READONLY",
    "LOADING",
    "BUSY",
    "MISCONF",
    "NOREPLICAS",
    "NOAUTH",
    "NOPERM",
    "MOVED",
    "ASK",
    "TRYAGAIN",
    "WRONGTYPE",
  ])("is definite when Redis itself refuses: %s", (code) => {
    expect(codeOf(reply(`${code} some detail.`))).toBe("store_unavailable");
  });

  test("has an unknown outcome if a command is denied mid-script", () => {
    const before7 =
      "ERR Error running script (call to f_1e): @user_script:1: @user_script: 1: The user executing the script can't run this command or subcommand";
    expect(codeOf(reply(before7))).toBe("outcome_unknown");
    expect(codeOf(reply(before7), false)).toBe("store_unavailable");
  });

  test("is store_full at maxmemory", () => {
    const said = "OOM command not allowed when used memory > 'maxmemory'.";
    expect(codeOf(reply(said))).toBe("store_full");
    const before7 = `ERR Error running script (call to f_0b): @user_script:23: @user_script: 23: -${said}`;
    expect(codeOf(reply(before7))).toBe("store_full");
  });

  // Rule Q2.
  test("by connection loss has an unknown outcome for a write, but not for a read", () => {
    expect(codeOf(new Error("Connection is closed."))).toBe("outcome_unknown");
    expect(codeOf(new Error("Connection is closed."), false)).toBe("store_unavailable");
  });

  test("is definite if the command was never sent", () => {
    expect(codeOf(new Error("Stream isn't writeable and enableOfflineQueue options is false"))).toBe(
      "store_unavailable",
    );
  });

  test("does not include a bug in a script", () => {
    expect(codeOf(reply("ERR user_script:12: attempt to index a nil value"))).toBeUndefined();
  });
});
