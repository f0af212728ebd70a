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

/** For each log of a release below the base level, the snapshot after its last entry, in that release's format. */
export function readSnapshots(commit: string): readonly Buffer[] {
  const packed = readFileSync(join(projectRoot, "test/recorded", `${commit}-snapshots.json.gz`));
  const texts = JSON.parse(new TextDecoder().decode(Bun.gunzipSync(packed))) as string[];
  return texts.map((text) => Buffer.from(text, "base64"));
}

/** The code that applies a log: that of a release, or that of this version. */
const currentCode = { limits, ControlMachine, ShardMachine, snapshotBytes };
export type MachineCode = typeof currentCode;

type Machine = ControlMachine | ShardMachine;
type Log = Pick<RecordedLog, "machine" | "limits" | "entries">;

function newMachine(log: Log, code: MachineCode): Machine {
  const bounds = { ...code.limits, ...log.limits } as typeof limits;
  return log.machine === "locks" ? new code.ControlMachine(bounds) : new code.ShardMachine(bounds);
}

/** Applies the log to a new machine. @returns the machine, and its state hashes */
export function replay(log: Log, code: MachineCode = currentCode): { hashes: number[]; machine: Machine } {
  const machine = newMachine(log, code);
  const hashes: number[] = [];
  for (const [i, [kind, leaseTimeMs, payload]] of log.entries.entries()) {
    machine.apply({ index: i + 1, kind, leaseTimeMs, payload: Buffer.from(payload, "base64") }, () => {});
    if ((i + 1) % HASH_EVERY === 0) hashes.push(machine.stateHash());
  }
  return { hashes, machine };
}

/** Restores a snapshot of the log's machine. */
export function restore(log: Log, snapshot: Buffer): Machine {
  const machine = newMachine(log, currentCode);
  const restoration = machine.restore();
  restoration.take(snapshot);
  restoration.finish();
  return machine;
}

/** A machine below the base level is raised to it first. */
export function snapshotOf(machine: Machine, code: MachineCode = currentCode): Buffer {
  machine.raiseToBaseLevel();
  return Buffer.concat([...code.snapshotBytes(machine.snapshot())]);
}

export function digestOf(snapshot: Buffer): string {
  return hash("sha256", snapshot);
}
