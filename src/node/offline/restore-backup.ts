import { statSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../core/kernel/thrown.ts";
import type { StateMachine, StateRestoration } from "../engine/consensus/state-machine.ts";
import { systemClock } from "../io/clocks.ts";
import { refuseDirectory, RESTORED_AUDIT } from "../io/disk/data-directory.ts";
import { NewDataDirectory, requireFree } from "../io/disk/new-data-directory.ts";
import { assert } from "../../core/kernel/assert.ts";
import { BackupError } from "../../core/wal/backup-error.ts";
import { DecodeError } from "../../core/kernel/bytes.ts";
import { ShardMachine } from "../../core/shard/shard-machine.ts";
import { ControlMachine } from "../../core/control/control-machine.ts";
import { CONTROL_GROUP, type GroupId, type Snapshot } from "../../core/raft/types.ts";
import { isStoredFile } from "../../api/text/read-file.ts";
import type { BackupHead, BackupPart } from "../../core/wal/backup-format.ts";
import { BackupReader } from "../../core/wal/backup-reader.ts";
import { checkingMachine, kindOf, type MachineFor, machineOf } from "../server/plumbing/groups/group-kinds.ts";
import type { LedgerGenesis } from "../server/features/ledger/genesis.ts";
import { requireWhole, whyPartial } from "../server/features/backup/backup-caveats.ts";
import { forEachPiece } from "./file-pieces.ts";
import {
  bootstrapCluster,
  type Bootstrapped,
  type InheritedGroup,
  type InheritedState,
  notedToken,
  noteToken,
  keepMessageIds,
  type Progress,
  raiseToBaseLevel,
  raiseTokens,
  requireKnownLevels,
  voidAccessTokens,
} from "./bootstrap-cluster.ts";
import { whyLedgerHasGaps } from "./ledger-gaps.ts";
import { type RestoredLedger, RestoredParts } from "./restored-parts.ts";
import type { ReplicaCount } from "../../core/kernel/replica-count.ts";

export interface BackupInput {
  readonly file: string;
  /** The bytes of the backup, if `file` is standard input or encrypted. */
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** The genesis that the ledger must have. */
  readonly genesis?: LedgerGenesis | undefined;
  /** The output of `ledger export` under `genesis`, for a backup without a ledger. */
  readonly exported?: AsyncIterable<Uint8Array> | undefined;
  /** Defaults to the standard machine for each group number. */
  readonly machineFor?: MachineFor;
}

export interface RestoreOptions extends BackupInput {
  /** An absolute path. The directory must be empty or not exist. */
  readonly dataDirectory: string;
  readonly nodeId: string;
  /** Defaults to the name in the backup. */
  readonly clusterName: string | undefined;
  /** The shards' replica count. Defaults to the count in the backup. */
  readonly queueReplicas?: ReplicaCount | undefined;
  /** The nodes' configured replica count. It is ignored if an operator changed the count in the backed-up cluster. */
  readonly configuredReplicas?: ReplicaCount | undefined;
  /** The largest fencing token that resources are known to have seen. All new tokens will be larger. */
  readonly tokensAbove?: number | undefined;
  /** Keeps the bearer tokens instead of voiding them. */
  readonly keepAccessTokens?: boolean | undefined;
  /** Leaves the queues that push to webhooks running, instead of pausing them. */
  readonly sendWebhooks?: boolean | undefined;
  /** Defaults to the system clock. */
  readonly wallMs?: number;
}

export interface Restored extends Bootstrapped, Pick<ReadBackup, "backlog" | "audited" | "warnings"> {
  readonly backup: BackupHead;
  /** The folder with the audit logs. */
  readonly auditPath: string;
}

/** The suffix of the file that records the fencing token floor: see {@link notedToken}. */
const NOTE = ".tokens";
/**
 * A backup records the replica count only if an operator changed it. Otherwise a shard with this many voters shows that
 * the count was above the default: a shard of three replicas has four voters during a move, but never this many.
 */
const MORE_REPLICAS = 5;

/** The groups of an old backup were saved one after the other. */
const OLD_STATE =
  "is from an early release, and not one moment of the cluster: it may lack a message that moved between queues while it was taken, and ledger entries that its node had missed";

/** The contents of a verified backup. */
export interface ReadBackup {
  readonly head: BackupHead;
  /** The control group's snapshot. */
  readonly snapshot: Snapshot;
  readonly machine: ControlMachine;
  /** The shards in group order, starting with group 1. */
  readonly shards: readonly InheritedGroup[];
  /** Undefined if the shards had the default number of replicas. */
  readonly shardReplicas: number | undefined;
  /** What the shards hold, including dead letters and finished jobs. */
  readonly backlog: {
    readonly messages: number;
    readonly jobs: number;
    readonly stores: number;
    readonly keys: number;
  };
  readonly ledger: RestoredLedger | undefined;
  readonly mayHaveHadLedger: boolean;
  /** The nodes whose audit logs the backup holds. */
  readonly audited: readonly string[];
  /** Warnings about what the backup may lack. */
  readonly warnings: readonly string[];
}

/**
 * Creates the data directory of a new single-node cluster from a backup (rule M2). The ledger and the audit logs are
 * written while they are read, and removed again if the backup turns out to be invalid.
 *
 * @throws {BackupError} if the file is not a complete backup
 * @throws {StartError} if the directory is not empty or a write fails
 */
export async function restoreBackup(options: RestoreOptions, progress: Progress): Promise<Restored> {
  const { file, dataDirectory, nodeId, clusterName } = options;
  const { wallMs = systemClock.wallMs(), tokensAbove = 0 } = options;
  requireFree(dataDirectory);
  let directory: NewDataDirectory | undefined;
  const opened = (): NewDataDirectory => (directory ??= new NewDataDirectory(dataDirectory));
  const note = isStoredFile(file) ? file + NOTE : undefined;
  let backup: ReadBackup;
  try {
    backup = await readBackup(options, progress, () => opened().path);
    raiseToBaseLevel(backup);
    keepMessageIds(backup, backup.head.clusterId);
    raiseTokens(backup, wallMs, {
      highest: Math.max(tokensAbove, note === undefined ? 0 : notedToken(note)),
      takenAtMs: backup.head.wallMs,
    });
    backup.machine.noteRestoredBackup(Math.min(backup.head.wallMs, wallMs));
  } catch (error) {
    directory?.discard();
    throw directory !== undefined && /^E[A-Z]+$/.test(errorCode(error) ?? "")
      ? refuseDirectory(dataDirectory, error)
      : error;
  }
  const adminToken = options.keepAccessTokens === true ? undefined : voidAccessTokens(backup.machine, wallMs);
  const paused = options.sendWebhooks === true ? [] : pauseWebhooks(backup.shards);
  try {
    const { head, snapshot, machine, shards, backlog, ledger, audited, warnings } = backup;
    const inherited: InheritedState = {
      ...inheritedFrom(machine, snapshot),
      machine,
      shards,
      nodeId,
      configuration: snapshot.configuration,
      clusterName: clusterName ?? head.clusterName,
      ...replicasOf(backup, options),
      ledger,
      mayHaveHadLedger: backup.mayHaveHadLedger,
    };
    const bootstrapped = await bootstrapCluster(opened(), inherited, progress);
    // Record the fencing token floor before a node can start and issue tokens.
    const unnoted = note === undefined ? "it came through a pipe" : noteToken(note, bootstrapped.tokenFloor);
    opened().finish();
    return {
      ...bootstrapped,
      unnoted,
      adminToken,
      backup: head,
      backlog,
      audited,
      warnings: [...warnings, ...unservedWarnings(ledger, nodeId), ...paused],
      auditPath: join(bootstrapped.path, RESTORED_AUDIT),
    };
  } finally {
    directory?.close();
  }
}

/**
 * Verifies a backup as a restore would, and writes nothing.
 *
 * @throws {BackupError} {@link StartError}
 */
export async function checkBackup(source: BackupInput, progress: Progress): Promise<ReadBackup> {
  const backup = await readBackup(source, progress);
  requireKnownLevels(backup);
  requireWhole(backup.head);
  return backup;
}

/** @param directory returns the directory that {@link RestoredParts} writes to; undefined only verifies the backup */
async function readBackup(source: BackupInput, progress: Progress, directory?: () => string): Promise<ReadBackup> {
  const { file, input, genesis, exported } = source;
  // These machines keep message bodies out of memory, so that the backlog need not fit into it.
  const {
    machineFor = (group) => (directory === undefined ? checkingMachine() : machineOf(kindOf(group), directory())),
  } = source;
  const parts = new RestoredParts(directory);
  const contents = new BackupContents(parts, machineFor);
  const reader = new BackupReader(contents);
  try {
    if (input !== undefined) {
      const total = isStoredFile(file) ? statSync(file).size : undefined;
      let done = 0;
      for await (const bytes of input) {
        reader.take(bytes);
        if (total !== undefined) progress("reading", (done += bytes.length), total);
      }
    } else {
      forEachPiece(file, (bytes, done, total) => {
        reader.take(bytes);
        progress("reading", done, total);
      });
    }
    reader.finish();
    const groups = contents.read();
    if (genesis !== undefined && exported !== undefined) await parts.import(genesis, exported);
    const ledger = parts.finish();
    if (genesis !== undefined && ledger?.clusterId !== genesis.clusterId) {
      const what =
        ledger === undefined ? "no ledger" : `the ledger of another genesis (cluster id ${ledger.clusterId})`;
      throw new BackupError("foreign_backup", `holds ${what}`);
    }
    const backlog = backlogOf(groups.shards);
    return {
      ...groups,
      backlog,
      ledger,
      mayHaveHadLedger: groups.machine.mayHaveHadLedger,
      audited: [...parts.audited],
      warnings: warningsOf(groups, parts.ledgers),
    };
  } finally {
    parts.close();
  }
}

/**
 * Keeps a rehearsal from sending its messages to the real endpoints.
 *
 * @returns a warning that names the paused queues, if there are any
 */
function pauseWebhooks(shards: readonly InheritedGroup[]): string[] {
  const queues = shards.flatMap(({ machine }) => (machine instanceof ShardMachine ? machine.pausePushes() : []));
  if (queues.length === 0) return [];
  return [
    `these queues push to webhooks, and are paused in case this is a rehearsal: ${queues.toSorted().join(", ")}. ` +
      'Start each with "mufakat queue resume", or restore with --send-webhooks',
  ];
}

function backlogOf(shards: readonly InheritedGroup[]): ReadBackup["backlog"] {
  const backlog = { messages: 0, jobs: 0, stores: 0, keys: 0 };
  for (const { machine } of shards) {
    if (!(machine instanceof ShardMachine)) continue;
    backlog.messages += machine.queues.counts.messages;
    backlog.jobs += machine.jobs.count;
    backlog.stores += machine.stores.tables.stores.size;
    backlog.keys += machine.stores.tables.keys.size;
  }
  return backlog;
}

function warningsOf(
  { head, machine }: Pick<ReadBackup, "head" | "machine">,
  ledgers: readonly LedgerGenesis[],
): string[] {
  const caveats = [whyPartial(head), whyLedgerHasGaps(ledgers), machine.backsUpOneMoment ? undefined : OLD_STATE];
  return caveats.flatMap((caveat) => (caveat === undefined ? [] : `the backup ${caveat}`));
}

function unservedWarnings(ledger: RestoredLedger | undefined, nodeId: string): string[] {
  if (ledger === undefined || ledger.sequence === 0 || ledger.validators.includes(nodeId)) return [];
  return [
    `${nodeId} is no validator, and only a validator passes the ledger's entries on. To keep them, restore again into ` +
      `an empty directory, with one of these as --id: ${ledger.validators.join(", ")}`,
  ];
}

function inheritedFrom(machine: StateMachine<unknown>, snapshot: Snapshot): InheritedGroup {
  const { index, term, leaseTimeMs, totalBytes: stateBytes } = snapshot;
  return { machine, point: { index, term, leaseTimeMs }, stateBytes };
}

/** Chooses the new cluster's replica count. Only the control group can record the value `all`. */
function replicasOf({ snapshot, shardReplicas }: ReadBackup, options: RestoreOptions) {
  const changed = snapshot.configuration.facts?.replicaCount;
  const count = options.queueReplicas ?? changed ?? options.configuredReplicas ?? shardReplicas;
  return {
    shardReplicas: count === "all" ? MORE_REPLICAS : count,
    replicaCount: changed !== undefined || count === "all" ? count : undefined,
  };
}

/** Restores state machines from the records of a backup. */
class BackupContents {
  private readonly machine = new ControlMachine();
  private known: { head?: BackupHead; snapshot?: Snapshot } = {};
  private readonly shards: InheritedGroup[] = [];
  private shardReplicas: number | undefined;
  /** The restoration of the group being read. */
  private restoration: StateRestoration | undefined;
  /**
   * The first decoding error. It is reported only after the whole file is read, because only the checksum can
   * distinguish corruption from an unknown format.
   */
  private refusal: DecodeError | undefined;

  constructor(
    private readonly parts: RestoredParts,
    private readonly machineFor: MachineFor,
  ) {}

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
      if (!isControl && snapshot.configuration.voters.length >= MORE_REPLICAS) this.shardReplicas = MORE_REPLICAS;
      this.restoration = machine.restore();
    });
  }

  content(bytes: Uint8Array): void {
    this.attempt(() => this.restoration?.take(bytes));
  }

  groupEnd(): void {
    this.attempt(() => this.restoration?.finish());
  }

  part(part: BackupPart): void {
    this.parts.take(part);
  }

  /** @throws {BackupError} if the backup is intact but this release cannot decode it */
  read(): Omit<ReadBackup, "ledger" | "mayHaveHadLedger" | "backlog" | "audited" | "warnings"> {
    const { machine, shards, shardReplicas } = this;
    const { head, snapshot } = this.known;
    assert(head !== undefined, "a backup that was read has a head");
    if (this.refusal === undefined && snapshot !== undefined) return { head, snapshot, machine, shards, shardReplicas };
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
