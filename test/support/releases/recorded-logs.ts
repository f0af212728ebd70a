/**
 * The state machine logs that `record-release.ts` wrote with a release. Later releases must compute the same state
 * hashes, because both versions apply the same entries during a rolling upgrade.
 */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { limits } from "../../../src/core/kernel/limits.ts";
import { snapshotBytes } from "../../../src/core/kernel/snapshot-pages.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import type { MachineEntry } from "../../../src/core/machine/types.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { projectRoot } from "../source-files.ts";

export interface RecordedLog {
  /** What the log is about. Recordings have it from 0.7.0 on. */
  readonly name?: string;
  readonly machine: "locks" | "queues";
  /** Limits of the machine that differ from the release's own. */
  readonly limits: Partial<Record<keyof typeof limits, number>>;
  /** Kind, lease time in ms, payload in base64. The first entry has index 1. */
  readonly entries: readonly (readonly [kind: MachineEntry["kind"], leaseTimeMs: number, payload: string])[];
  /** The state hash after every `HASH_EVERY` entries. */
  readonly hashes: readonly number[];
  /** The SHA-256 of the snapshot after the last entry. Recordings have it from 0.4.0 on. */
  readonly snapshotDigest?: string;
}

export const HASH_EVERY = 25;

export function logsArchive(commit: string): string {
  return join(projectRoot, "test/recorded", `${commit}-logs.json.gz`);
}

export function readLogs(commit: string): readonly RecordedLog[] {
  return JSON.parse(new TextDecoder().decode(Bun.gunzipSync(readFileSync(logsArchive(commit))))) as RecordedLog[];
}

/** The code that applies a log: that of a release, or that of this version. */
const currentCode = { limits, ControlMachine, ShardMachine, snapshotBytes };
export type MachineCode = typeof currentCode;

type Log = Pick<RecordedLog, "machine" | "limits" | "entries">;

function newMachine(log: Log, code: MachineCode): ControlMachine | ShardMachine {
  const bounds = { ...code.limits, ...log.limits } as typeof limits;
  return log.machine === "locks" ? new code.ControlMachine(bounds) : new code.ShardMachine(bounds);
}

/** Applies the log to a new machine. @returns its state hashes, and its snapshot after the last entry */
export function replay(log: Log, code: MachineCode = currentCode): { hashes: number[]; snapshot: Buffer } {
  const machine = newMachine(log, code);
  const hashes: number[] = [];
  for (const [i, [kind, leaseTimeMs, payload]] of log.entries.entries()) {
    machine.apply({ index: i + 1, kind, leaseTimeMs, payload: Buffer.from(payload, "base64") }, () => {});
    if ((i + 1) % HASH_EVERY === 0) hashes.push(machine.stateHash());
  }
  return { hashes, snapshot: Buffer.concat([...code.snapshotBytes(machine.snapshot())]) };
}

/** Restores a snapshot of the log's machine, and writes it again. */
export function rewrite(log: Log, snapshot: Buffer): Buffer {
  const machine = newMachine(log, currentCode);
  const restoration = machine.restore();
  restoration.take(snapshot);
  restoration.finish();
  return Buffer.concat([...snapshotBytes(machine.snapshot())]);
}

export function digestOf(snapshot: Buffer): string {
  return hash("sha256", snapshot);
}
