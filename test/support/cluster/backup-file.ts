import { crc32c } from "../../../src/core/kernel/crc32c.ts";
import type { Snapshot } from "../../../src/core/raft/types.ts";
import { type BackupHead, BackupWriter } from "../../../src/core/wal/backup-format.ts";
import { BackupReader } from "../../../src/core/wal/backup-reader.ts";

export const backupHead: Omit<BackupHead, "groups"> = {
  clusterName: "orders",
  clusterId: "0123456789abcdef0123456789abcdef",
  version: "0.1.0",
  wallMs: 1_760_000_000_000,
};

/** Builds a backup of format 1, in which group `i` has the state `contents[i]`. */
export function backupFile(
  contents: readonly Uint8Array[],
  facts: Partial<Snapshot> = {},
  head: Partial<BackupHead> = {},
): Uint8Array<ArrayBuffer> {
  const writer = new BackupWriter();
  const parts = [writer.head({ ...backupHead, ...head, groups: contents.length })];
  for (const [group, content] of contents.entries()) {
    parts.push(writer.group(group, snapshotOf(content, facts)), writer.content(content));
  }
  return joined([...parts, writer.end()]);
}

/** Rewrites a backup without its ledger and audit logs, as format 1 holds it. */
export function withoutParts(backup: Uint8Array): Uint8Array {
  const writer = new BackupWriter();
  const pieces: Uint8Array[] = [];
  const reader = new BackupReader({
    head: ({ format: _, ...head }) => pieces.push(writer.head(head)),
    group: (group, snapshot) => pieces.push(writer.group(group, snapshot)),
    content: (bytes) => pieces.push(writer.content(bytes.slice())),
  });
  reader.take(backup);
  reader.finish();
  return joined([...pieces, writer.end()]);
}

export function snapshotOf(content: Uint8Array, facts: Partial<Snapshot> = {}): Snapshot {
  const place = { index: 1_000, term: 7, leaseTimeMs: 60_000, configuration: { voters: [1, 2, 3], learners: [] } };
  return { ...place, totalBytes: content.length, digest: crc32c(content), ...facts };
}

export function joined(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
