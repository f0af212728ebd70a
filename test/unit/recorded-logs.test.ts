import { describe, expect, test } from "bun:test";
import { HASH_EVERY, readLogs, replay } from "../support/releases/recorded-logs.ts";
import { releases } from "../support/releases/releases.ts";

describe.each(releases)("a log that release $version wrote", ({ commit }) => {
  const logs = readLogs(commit);

  test.each(logs.map((log, i) => [log.machine, i, log] as const))(
    "reproduces the recorded state hashes of %s (%i)",
    (_machine, _i, log) => {
      const { hashes } = replay(log);
      const differs = log.hashes.findIndex((hash, i) => hash !== hashes[i]);
      expect(differs < 0 ? "no difference" : `differs by entry ${(differs + 1) * HASH_EVERY}`).toBe("no difference");
      expect(hashes).toHaveLength(log.hashes.length);
    },
  );

  // A node of the release installs today's snapshots while the level is held, and opens them after a rollback (rule R7).
  for (const [i, log] of logs.entries()) {
    if (log.snapshotDigest === undefined) continue;
    test(`ends in the recorded snapshot of ${log.machine} (${i})`, () => {
      expect(replay(log).snapshotDigest).toBe(log.snapshotDigest!);
    });
  }
});
