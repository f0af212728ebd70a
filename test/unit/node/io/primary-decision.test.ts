import { describe, expect, test } from "bun:test";
import { NO_DEPLOYMENT } from "../../../../src/node/io/redis/deployment.ts";
import { type Answer, decidePrimary, type SentinelView } from "../../../../src/node/io/redis/primary-decision.ts";

const at = (host: string) => ({ host, port: 6379 });

function naming(primary: string, replica: string, epoch: number): Answer {
  const shards = [{ primary: at(primary), replicas: [at(replica)] }];
  return { source: at("sentinel"), shards, recognition: "own", isReplica: false, primary: `${primary}:6379`, epoch };
}

const former = naming("a", "b", 1);
const promoted = naming("b", "a", 2);
const down: Answer = { ...promoted, recognition: "unreadable" };

/** By default, most sentinels have missed the failover that the node has followed. */
const decide = (view: Partial<SentinelView>) =>
  decidePrimary({
    sentinels: 3,
    accepted: [former, former],
    followed: promoted,
    known: NO_DEPLOYMENT,
    inspected: undefined,
    lostSinceMs: undefined,
    lostPrimaryMs: 100,
    nowMs: 1_000,
    ...view,
  });

describe("the choice of a primary under Sentinel", () => {
  test("follows a higher epoch without asking the replaced primary", () => {
    expect(decide({ followed: former, accepted: [former, former, promoted] })).toEqual({
      type: "follow",
      answer: promoted,
    });
  });

  test("stays with a promoted primary that works, even against a majority", () => {
    expect(decide({})).toEqual({ type: "inspect", present: promoted });
    expect(decide({ inspected: promoted, lostSinceMs: 0 })).toEqual({ type: "stay", lostSinceMs: undefined });
  });

  test("leaves a promoted primary that is down only after the wait, and only for a majority", () => {
    expect(decide({ inspected: down })).toEqual({ type: "stay", lostSinceMs: 1_000 });
    expect(decide({ inspected: down, lostSinceMs: 900 })).toEqual({
      type: "follow",
      answer: former,
      abandons: promoted,
    });
    expect(decide({ inspected: down, lostSinceMs: 900, accepted: [former] }).type).toBe("stay");
  });

  test("returns to the remembered primary after a restart", () => {
    const known = { shards: [[at("b"), at("a")]], epoch: 2 };
    expect(decide({ followed: undefined, known, inspected: promoted })).toMatchObject({
      type: "follow",
      answer: { primary: promoted.primary, epoch: 2 },
    });
  });
});
