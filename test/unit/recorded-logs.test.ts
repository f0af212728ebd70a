import { describe, expect, test } from "bun:test";
import { HASH_EVERY, hashesOf, readLogs } from "../support/releases/recorded-logs.ts";
import { releases } from "../support/releases/releases.ts";

describe.each(releases)("a log that release $version wrote", ({ commit }) => {
  const logs = readLogs(commit);

  test.each(logs.map((log, i) => [log.machine, i, log] as const))(
    "reproduces the recorded state hashes of %s (%i)",
    (_machine, _i, log) => {
      const hashes = hashesOf(log);
      const differs = log.hashes.findIndex((hash, i) => hash !== hashes[i]);
      expect(differs < 0 ? "no difference" : `differs by entry ${(differs + 1) * HASH_EVERY}`).toBe("no difference");
      expect(hashes).toHaveLength(log.hashes.length);
    },
  );
});
