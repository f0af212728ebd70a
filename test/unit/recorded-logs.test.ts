import { beforeAll, describe, expect, test } from "bun:test";
import { digestOf, HASH_EVERY, readLogs, replay, rewrite } from "../support/releases/recorded-logs.ts";
import { releases } from "../support/releases/releases.ts";

describe.each(releases)("release $version", ({ commit }) => {
  const logs = readLogs(commit).map((log, i) => [log.name ?? `${log.machine} (${i})`, log] as const);

  describe.each(logs)("has a log of %s, which", (_name, log) => {
    let replayed: ReturnType<typeof replay>;
    beforeAll(() => {
      replayed = replay(log);
    });

    test("reproduces the recorded state hashes", () => {
      const differs = log.hashes.findIndex((hash, i) => hash !== replayed.hashes[i]);
      expect(differs < 0 ? "no difference" : `differs by entry ${(differs + 1) * HASH_EVERY}`).toBe("no difference");
      expect(replayed.hashes).toHaveLength(log.hashes.length);
    });

    const { snapshotDigest } = log;
    if (snapshotDigest === undefined) return;

    // A node of the release installs today's snapshots while the level is held, and opens them after a rollback (rule R7).
    test("ends in the recorded snapshot", () => {
      expect(digestOf(replayed.snapshot)).toBe(snapshotDigest);
    });

    test("ends in a snapshot that restores without a loss", () => {
      expect(digestOf(rewrite(log, replayed.snapshot))).toBe(snapshotDigest);
    });
  });
});
