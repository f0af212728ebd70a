import type { StateMachine, StateRestoration } from "../../engine/consensus/state-machine.ts";
import { systemClock } from "../../io/clocks.ts";
import { NewDataDirectory, requireFree } from "../../io/disk/new-data-directory.ts";
import { assert } from "../../kernel/assert.ts";
import { BackupError } from "../../kernel/backup-error.ts";
import { DecodeError } from "../../kernel/bytes.ts";
import { ControlMachine } from "../../control/control-machine.ts";
import type { GroupId, Snapshot } from "../../raft/types.ts";
import { isStoredFile } from "../../text/read-file.ts";
import type { BackupHead } from "../../wal/backup-format.ts";
import { BackupReader } from "../../wal/backup-reader.ts";
import { CONTROL_GROUP, kindOf, type MachineFor, machineOf } from "../cluster/group-kinds.ts";
import { forEachPiece } from "./file-pieces.ts";
import {
  foundCluster,
  type Founded,
  type InheritedGroup,
  type InheritedState,
  notedToken,
  noteToken,
  type Progress,
  raiseTokens,
  voidAccessTokens,
} from "./found-cluster.ts";

export interface RestoreOptions {
  readonly file: string;
  /** The bytes of the backup, if `file` is standard input. */
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** An absolute path. The directory must be empty or not exist. */
  readonly dataDirectory: string;
  readonly nodeId: string;
  /** Defaults to the name in the backup. */
  readonly clusterName: string | undefined;
  /** The largest fencing token that resources are known to have seen. All new tokens will be larger. */
  readonly tokensAbove?: number | undefined;
  /** Keeps the bearer tokens instead of voiding them. */
  readonly keepAccessTokens?: boolean | undefined;
  /** Defaults to the system clock. */
  readonly wallMs?: number;
  /** Defaults to the standard machine for each group number. */
  readonly machineFor?: MachineFor;
}

export interface Restored extends Founded {
  readonly backup: BackupHead;
}

/** The suffix of the file that records the token floor: see {@link notedToken}. */
const NOTE = ".tokens";

/** The contents of a verified backup. */
export interface ReadBackup {
  readonly head: BackupHead;
  /** The control group's snapshot. */
  readonly snapshot: Snapshot;
  readonly machine: ControlMachine;
  /** Groups 1, 2, … */
  readonly shards: readonly InheritedGroup[];
}

/**
 * Creates the data directory of a new single-node cluster from a backup (rule M2). It verifies the whole backup before
 * writing anything.
 *
 * @throws {BackupError} if the file is not a complete backup
 * @throws {StartError} if the directory is not empty or a write fails
 */
export async function restoreBackup(options: RestoreOptions, progress: Progress): Promise<Restored> {
  const { file, input, dataDirectory, nodeId, clusterName, machineFor } = options;
  const { wallMs = systemClock.wallMs(), tokensAbove = 0 } = options;
  requireFree(dataDirectory);
  const backup = input === undefined ? readBackup(file, progress, machineFor) : await readStream(input, machineFor);
  const note = isStoredFile(file) ? file + NOTE : undefined;
  raiseTokens(backup, wallMs, {
    highest: Math.max(tokensAbove, note === undefined ? 0 : notedToken(note)),
    takenAtMs: backup.head.wallMs,
  });
  const adminToken = options.keepAccessTokens === true ? undefined : voidAccessTokens(backup.machine, wallMs);
  const directory = new NewDataDirectory(dataDirectory);
  try {
    const { head, snapshot, machine, shards } = backup;
    const inherited: InheritedState = {
      ...inheritedFrom(machine, snapshot),
      machine,
      shards,
      nodeId,
      configuration: snapshot.configuration,
      clusterName: clusterName ?? head.clusterName,
    };
    const founded = await foundCluster(directory, inherited, progress);
    // Record the floor before a node can start and issue tokens.
    const unnoted = note === undefined ? "it came through a pipe" : noteToken(note, founded.tokenFloor);
    directory.finish();
    return { ...founded, unnoted, adminToken, backup: head };
  } finally {
    directory.close();
  }
}

/**
 * Reads and verifies a whole backup.
 *
 * @throws {BackupError} {@link StartError}
 */
export function readBackup(file: string, progress: Progress, machineFor?: MachineFor): ReadBackup {
  const contents = new BackupContents(machineFor);
  const reader = new BackupReader(contents);
  forEachPiece(file, (bytes, done, total) => {
    reader.take(bytes);
    progress("reading", done, total);
  });
  reader.finish();
  return contents.read();
}

async function readStream(input: AsyncIterable<Uint8Array>, machineFor?: MachineFor): Promise<ReadBackup> {
  const contents = new BackupContents(machineFor);
  const reader = new BackupReader(contents);
  for await (const bytes of input) reader.take(bytes);
  reader.finish();
  return contents.read();
}

function inheritedFrom(machine: StateMachine<unknown>, snapshot: Snapshot): InheritedGroup {
  const { index, term, leaseTimeMs, totalBytes: stateBytes } = snapshot;
  return { machine, point: { index, term, leaseTimeMs }, stateBytes };
}

/** Restores state machines from the records of a backup. */
class BackupContents {
  private readonly machine = new ControlMachine();
  private known: { head?: BackupHead; snapshot?: Snapshot } = {};
  private readonly shards: InheritedGroup[] = [];
  /** The restoration of the group being read. */
  private restoration: StateRestoration | undefined;
  /** Reported only after the whole file is read, because only the checksum tells corruption from an unknown format. */
  private refusal: DecodeError | undefined;

  constructor(private readonly machineFor: MachineFor = (group) => machineOf(kindOf(group))) {}

  head(head: BackupHead): void {
    this.known = { head };
  }

  group(group: GroupId, snapshot: Snapshot): void {
    this.attempt(() => {
      const isControl = group === CONTROL_GROUP;
      const machine = isControl ? this.machine : this.machineFor(group);
      if (machine === undefined) throw new DecodeError(`unknown group ${group}`);
      if (isControl) this.known = { ...this.known, snapshot };
      // Groups must be consecutive. A missing one is an error, not an empty shard.
      else if (this.shards.push(inheritedFrom(machine, snapshot)) !== group)
        throw new DecodeError(`no group before ${group}`);
      this.restoration = machine.restore();
    });
  }

  content(bytes: Uint8Array): void {
    this.attempt(() => this.restoration?.take(bytes));
  }

  groupEnd(): void {
    this.attempt(() => this.restoration?.finish());
  }

  /** @throws {BackupError} if the backup is intact but this release cannot decode it */
  read(): ReadBackup {
    const { machine, shards } = this;
    const { head, snapshot } = this.known;
    assert(head !== undefined, "a backup that was read has a head");
    if (this.refusal === undefined && snapshot !== undefined) return { head, snapshot, machine, shards };
    throw new BackupError(
      "other_format",
      `holds a state that this release cannot read (${this.refusal?.message ?? "it has no locks"}): restore it with release ${head.version}`,
    );
  }

  private attempt(work: () => void): void {
    if (this.refusal !== undefined) return;
    try {
      work();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.refusal = error;
    }
  }
}
