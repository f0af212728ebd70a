import { describe, expect, test } from "bun:test";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";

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

  test("lists sentinels or the seeds of a Cluster, and shows them sorted", () => {
    expect(parseRedisUrl("rediss+sentinel://me:p@ss@b.example,[::1]:7/my%20set/2")).toEqual({
      options: {
        host: "b.example",
        port: 26_379,
        db: 2,
        username: "me",
        password: "p@ss",
        tls: { servername: "b.example" },
      },
      shown: "rediss+sentinel://[::1]:7,b.example:26379/my%20set/2",
      topology: {
        type: "sentinel",
        masterName: "my set",
        seeds: [
          { host: "b.example", port: 26_379 },
          { host: "::1", port: 7 },
        ],
      },
    });
    expect(parseRedisUrl("redis+cluster://:a,b@b,a:1/0")?.shown).toBe("redis+cluster://a:1,b:6379");
  });

  test.each([
    "sentinel://a",
    "sentinel://a/",
    "sentinel://a,/n",
    "sentinel://a/n/x",
    "cluster://a:x",
    "cluster://a/n",
    "ring://a",
  ])("is not redis+%s", (rest) => {
    expect(parseRedisUrl(`redis+${rest}`)).toBeUndefined();
  });

  test.each(["", "cache:6379", "http://cache", "redis://", "redis://cache/x", "redis://cache?db=1"])(
    "is not %p",
    (text) => {
      expect(parseRedisUrl(text)).toBeUndefined();
    },
  );
});
