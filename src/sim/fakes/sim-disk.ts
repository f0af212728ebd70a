import type { Prng } from "../../core/kernel/prng.ts";
import { Checkpoints } from "../../core/wal/checkpoints.ts";
import { MemoryCheckpoints } from "./memory-checkpoints.ts";
import { MemorySnapshotFiles } from "./memory-snapshot-files.ts";
import { MemoryVolume } from "./memory-volume.ts";
import { SIM_SHARD } from "../profile.ts";
import { type DiskCorruption, corruptDisk, corruptLogAndVotes } from "../faults/disk-corruption.ts";

export interface SimDiskOptions {
  /** Whether I/O completes asynchronously. */
  readonly delayed: boolean;
  /** Whether overwrites need free space. */
  readonly copiesOnWrite: boolean;
  /** Called when an I/O is pending. The host completes it later by calling `pump`. */
  readonly onPending: (pump: () => void) => void;
}

/** One node's files: the log, the second copy of its votes, snapshots and checkpoint databases. */
export class SimDisk {
  log: MemoryVolume;
  votes: MemoryVolume;
  readonly snapshots: MemorySnapshotFiles;
  readonly checkpoints: MemoryCheckpoints;

  constructor(private readonly options: SimDiskOptions) {
    const { delayed, onPending } = options;
    this.log = this.newVolume();
    this.snapshots = new MemorySnapshotFiles({ delayed, onPending: () => onPending(() => this.snapshots.pump()) });
    this.checkpoints = new MemoryCheckpoints({ delayed, onPending: () => onPending(() => this.checkpoints.pump()) });
    this.votes = this.newVolume();
  }

  crash(kind: "process" | "power", next: () => number): void {
    for (const volume of [this.log, this.votes]) {
      if (kind === "power") volume.crashPower(next);
      else volume.crashProcess(next);
    }
    for (const files of [this.snapshots, this.checkpoints]) {
      if (kind === "power") files.crashPower(next);
      else files.crashProcess();
    }
  }

  /** @returns undefined if nothing can be damaged */
  corrupt(random: Prng): DiskCorruption | undefined {
    // Test for a database first: a random draw in runs without queues, which have none, would change those runs.
    if (this.checkpoints.list().length > 0 && random.chance(0.2)) {
      const row = this.checkpoints.corrupt(random);
      if (row !== undefined) return { file: row, how: "a bit flips" };
    }
    return corruptDisk(random, this.log, this.votes, this.snapshots);
  }

  /** Deletes the votes, and deletes or detectably corrupts the log. */
  forget(random: Prng): DiskCorruption | undefined {
    if (random.chance(0.5)) return corruptLogAndVotes(random, this.log, this.votes);
    this.log = this.newVolume();
    this.votes = this.newVolume();
    return { file: "every log and vote file", how: "is lost" };
  }

  /** Sets the free space. */
  setRoom(bytes: number): void {
    this.log.roomBytes = bytes;
    this.votes.roomBytes = bytes;
    this.snapshots.roomBytes = bytes;
    this.checkpoints.roomBytes = bytes;
  }

  misdirectRead(): void {
    this.log.strayReads.arm();
    this.snapshots.strayReads.arm();
  }

  /** Number of misdirected reads. */
  get misreads(): number {
    return this.log.strayReads.count + this.snapshots.strayReads.count;
  }

  /** Makes the next sync of one store fail. Picks the log most often, since it is synced most often. */
  failNextSync(random: Prng, error: Error): void {
    const checkpoints = this.checkpoints.list().length > 0 ? [this.checkpoints] : [];
    random.pick([this.log, this.log, this.votes, this.snapshots, ...checkpoints]).failNextSync(error);
  }

  /** Cancels the planned sync failures and misdirected reads. */
  mend(): void {
    this.log.failNextSync(undefined);
    this.votes.failNextSync(undefined);
    this.log.strayReads.disarm();
    this.snapshots.strayReads.disarm();
    this.snapshots.failNextSync(undefined);
    this.checkpoints.failNextSync(undefined);
  }

  private newVolume(): MemoryVolume {
    const { delayed, copiesOnWrite, onPending } = this.options;
    const volume: MemoryVolume = new MemoryVolume({ delayed, onPending: () => onPending(() => volume.pump()) });
    volume.copiesOnWrite = copiesOnWrite;
    return volume;
  }

  /** Each simulated thread opens its own handle. */
  openCheckpoints(): Checkpoints {
    return new Checkpoints(this.checkpoints, (group) => group === SIM_SHARD);
  }
}
