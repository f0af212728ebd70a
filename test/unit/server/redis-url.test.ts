import { describe, expect, test } from "bun:test";
import { parseRedisUrl } from "../../../src/server/queues/redis/redis-url.ts";

describe("the URL of a Redis", () => {
  test("has a default port and database", () => {
    expect(parseRedisUrl("redis://cache.example")).toEqual({
      options: { host: "cache.example", port: 6379, db: 0 },
      shown: "redis://cache.example:6379",
    });
  });

  test("is shown without credentials", () => {
    const address = parseRedisUrl("rediss://me:p%40ss@[::1]:7000/3");
    expect(address?.options).toEqual({
      host: "::1",
      port: 7000,
      db: 3,
      username: "me",
      password: "p@ss",
      tls: {},
    });
    // SNI does not allow IP addresses.
    expect(parseRedisUrl("rediss://10.0.0.1")?.options.tls).toEqual({});
    expect(parseRedisUrl("rediss://cache.example")?.options.tls).toEqual({ servername: "cache.example" });
    expect(address?.shown).toBe("rediss://[::1]:7000/3");
  });

  test.each([
    ["p%40ss", "p@ss"],
    ["50%", "50%"],
    ["100%25off", "100%off"],
    ["%zz%41", "%zzA"],
  ])("reads the password %s as %s", (written, password) => {
    expect(parseRedisUrl(`redis://:${written}@cache`)?.options).toEqual({ host: "cache", port: 6379, db: 0, password });
  });

  test.each(["", "cache:6379", "http://cache", "redis://", "redis://cache/x", "redis://cache?db=1"])(
    "is not %p",
    (text) => {
      expect(parseRedisUrl(text)).toBeUndefined();
    },
  );
});
