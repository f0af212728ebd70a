import { beforeAll, describe, expect, test } from "bun:test";
import { isServed } from "../../src/core/kernel/feature-level.ts";
import {
  digestOf,
  HASH_EVERY,
  readLogs,
  readSnapshots,
  replay,
  restore,
  snapshotOf,
} from "../support/releases/recorded-logs.ts";
import { releases } from "../support/releases/releases.ts";

describe.each(releases)("release $version", ({ commit, level }) => {
  const logs = readLogs(commit).map((log, i) => [log.name ?? `${log.machine} (${i})`, log, i] as const);
  const oldSnapshots = isServed(level) ? undefined : readSnapshots(commit);

  describe.each(logs)("has a log of %s, which", (_name, log, at) => {
    let replayed: ReturnType<typeof replay>;
    let isCurrent = false;
    let snapshot: Buffer;
    beforeAll(() => {
      replayed = replay(log);
      isCurrent = isServed(replayed.machine.featureLevel);
      snapshot = snapshotOf(replayed.machine);
    });

    test("reproduces the recorded state hashes", () => {
      const differs = log.hashes.findIndex((hash, i) => hash !== replayed.hashes[i]);
      expect(differs < 0 ? "no difference" : `differs by entry ${(differs + 1) * HASH_EVERY}`).toBe("no difference");
      expect(replayed.hashes).toHaveLength(log.hashes.length);
    });

    test("ends in a snapshot that restores without a loss", () => {
      expect(digestOf(snapshotOf(restore(log, snapshot)))).toBe(digestOf(snapshot));
    });

    if (oldSnapshots !== undefined) {
      test("ends in the state that its old snapshot restores to", () => {
        expect(digestOf(snapshotOf(restore(log, oldSnapshots[at]!)))).toBe(digestOf(snapshot));
      });
    } else {
      // A node of the release installs today's snapshots while the level is held, and opens them after a rollback (rule R7).
      test("ends in the recorded snapshot, unless it stays below the base level", () => {
        expect(digestOf(snapshot) === log.snapshotDigest).toBe(isCurrent);
      });
    }
  });
});
