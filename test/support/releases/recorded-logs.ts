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
import { QueueMachine } from "../../../src/core/queue/queue-machine.ts";
import { projectRoot } from "../source-files.ts";

export interface RecordedLog {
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
const currentCode = { limits, ControlMachine, QueueMachine, snapshotBytes };
export type MachineCode = typeof currentCode;

/** Applies the log to a new machine. */
export function replay(
  log: Pick<RecordedLog, "machine" | "limits" | "entries">,
  code: MachineCode = currentCode,
): Required<Pick<RecordedLog, "hashes" | "snapshotDigest">> {
  const bounds = { ...code.limits, ...log.limits } as typeof limits;
  const machine = log.machine === "locks" ? new code.ControlMachine(bounds) : new code.QueueMachine(bounds);
  const hashes: number[] = [];
  for (const [i, [kind, leaseTimeMs, payload]] of log.entries.entries()) {
    machine.apply({ index: i + 1, kind, leaseTimeMs, payload: Buffer.from(payload, "base64") }, () => {});
    if ((i + 1) % HASH_EVERY === 0) hashes.push(machine.stateHash());
  }
  return { hashes, snapshotDigest: hash("sha256", Buffer.concat([...code.snapshotBytes(machine.snapshot())])) };
}
