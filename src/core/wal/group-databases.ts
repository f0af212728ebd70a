import type { Steps } from "../kernel/steps.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import type { CheckpointTarget } from "./checkpoint-writer.ts";
import type { Checkpoints, FoundCheckpoints } from "./checkpoints.ts";

/** A group's databases are numbered in creation order. */
function databaseName(group: GroupId, number: number): string {
  return `${group}-${number}.checkpoints`;
}

/** @returns undefined if the file is not a checkpoint database */
export function readDatabaseName(name: string): { readonly group: GroupId; readonly number: number } | undefined {
  const [, group, number] = /^(\d+)-(\d+)\.checkpoints$/.exec(name) ?? [];
  return group === undefined ? undefined : { group: Number(group), number: Number(number) };
}

export interface FoundDatabase extends FoundCheckpoints {
  readonly name: string;
}

/**
 * Lists each group's databases, oldest first, and verifies their checkpoints with `Checkpoints.check`.
 *
 * @throws {SnapshotFormatError}
 */
export function* scanDatabases(
  checkpoints: Checkpoints,
  pathOf: (name: string) => string,
): Steps<ReadonlyMap<GroupId, readonly FoundDatabase[]>> {
  const named = checkpoints.databases.list().flatMap((name) => {
    const place = readDatabaseName(name);
    return place === undefined ? [] : [{ name, ...place }];
  });
  const found = new Map<GroupId, FoundDatabase[]>();
  for (const { name, group } of named.toSorted((a, b) => a.number - b.number)) {
    const database = { name, ...(yield* checkpoints.check(name, group, pathOf(name))) };
    found.set(group, [...(found.get(group) ?? []), database]);
  }
  return found;
}

/** A group's checkpoint databases: the current one and, temporarily, its predecessor. */
export class GroupDatabases {
  /** Oldest first. */
  private names: string[];
  private lastNumber: number;
  /** Whether the next checkpoint must start a new database. */
  private isNewestClosed: boolean;

  constructor(
    private readonly group: GroupId,
    private readonly checkpoints: Checkpoints,
    found: readonly FoundDatabase[],
  ) {
    this.names = found.map(({ name }) => name);
    this.lastNumber = readDatabaseName(this.names.at(-1) ?? "")?.number ?? 0;
    this.isNewestClosed = found.at(-1)?.isDamaged === true;
  }

  /**
   * Chooses the next checkpoint's database. A new database gets a copy of every page, so that a damaged or bloated
   * predecessor can be deleted.
   */
  target(newest: Snapshot | undefined, keptIn: (database: string) => readonly number[]): CheckpointTarget {
    const last = this.names.at(-1);
    const isGood = !this.isNewestClosed && last !== undefined;
    if (
      isGood &&
      !this.checkpoints.databases.isWasteful(last, newest?.totalBytes ?? 0, this.checkpoints.isRead(last))
    ) {
      return { database: last, kept: keptIn(last) };
    }
    this.lastNumber += 1;
    const database = databaseName(this.group, this.lastNumber);
    this.names.push(database);
    this.isNewestClosed = false;
    return { database, kept: [] };
  }

  /** Stops writing to the newest database, after a failure. */
  close(): void {
    this.isNewestClosed = true;
  }

  /**
   * Deletes unused databases except the newest, which may have a writer. Open connections can still read a deleted
   * database.
   */
  prune(isUsed: (database: string) => boolean): void {
    const newest = this.names.at(-1);
    this.removeUnless((name) => name === newest || isUsed(name));
  }

  /** Deletes all databases that are not being read. There must be no writer. */
  forget(isUsed: (database: string) => boolean): void {
    this.removeUnless(isUsed);
    this.isNewestClosed = true;
  }

  private removeUnless(isUsed: (database: string) => boolean): void {
    this.names = this.names.filter((name) => {
      if (isUsed(name)) return true;
      this.checkpoints.remove(name);
      return false;
    });
  }
}
