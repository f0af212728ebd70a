import { accessSync, constants, existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { HostPort } from "../../../api/text/addresses.ts";
import { PassingStartError, StartError } from "../../../core/kernel/start-error.ts";
import { errorCode, messageOf } from "../../../core/kernel/thrown.ts";
import type { Configuration, ReplicaId } from "../../../core/raft/types.ts";
import {
  checkVersion,
  claimIdentity,
  decodeIdentity,
  type DirectoryIdentity,
  type FreshIdentity,
  IDENTITY_FILE,
  isPositive,
  rewriteIdentity,
  type WantedIdentity,
} from "./directory-identity.ts";
import { lockDirectory } from "./directory-lock.ts";
import { UNFINISHED, readFileIfThere, syncDirectory, writeFileDurably } from "./durable-file.ts";
import { MARK_FILE, SUSPECTS_FILE } from "./apply-journal-file.ts";
import { PEERS_FILE, PeerIncarnations } from "./peer-incarnations.ts";
import { platform } from "../platform.ts";

export interface DataDirectoryOptions extends WantedIdentity {
  /** A random integer in 1…2⁵³−1 from a cryptographic source. */
  readonly identity: () => number;
  /** Supplies the identity of a new directory. */
  readonly fresh: () => FreshIdentity;
  /**
   * Treats a directory as empty if one of several initial members created it and has never exchanged a frame with a
   * peer. See {@link isUnused}.
   */
  readonly replacesUnused?: boolean;
}

export interface Abandonment {
  /**
   * Keeps the file `unused`, so that the node reuses its incarnation if it starts as an initial member again. A peer
   * may have recorded that incarnation already.
   */
  readonly keepsIncarnation: boolean;
}

export type InspectedDirectory = Pick<
  DataDirectory,
  "path" | "identity" | "hasMet" | "knownIncarnation" | "peerIncarnations"
>;

/** A node's persistent state, locked for exclusive use by this process. */
export interface DataDirectory {
  /** The stored identity, including changes made by {@link settle}. */
  readonly identity: DirectoryIdentity;
  /** The absolute path. The three subdirectories below exist. */
  readonly path: string;
  readonly logDirectory: string;
  /** Holds the second copy of terms and votes. */
  readonly votesDirectory: string;
  readonly snapshotDirectory: string;
  /** Whether this node has ever completed a handshake with a peer. */
  readonly hasMet: boolean;
  /** Whether this node may hold the only copy of the entries it acknowledges. */
  readonly isAlone: boolean;
  /** Whether the directory is known to hold no vote and no entry. See {@link isUnused}. */
  readonly isUnused: boolean;
  /** Records this node's replica id and the cluster membership. Durable on return. */
  settle(replica: ReplicaId, membership: Configuration): void;
  knownIncarnation(replica: ReplicaId): number | undefined;
  /** The incarnations of all the peers that this node has met. */
  peerIncarnations(): number[];
  /** Durable on return. */
  rememberIncarnation(replica: ReplicaId, incarnation: number): void;
  /** Durable on return. */
  rememberAlone(alone: boolean): void;
  /**
   * A stored address of the replica that is not in the log: one that the replica has advertised since, or the IP
   * address that its host name resolved to.
   */
  knownAddress(replica: ReplicaId): HostPort | undefined;
  /** Durable on return. @param address undefined once the log has the address */
  rememberAddress(replica: ReplicaId, address: HostPort | undefined): void;
  /** Makes {@link close} empty the directory if {@link isUnused} still shows that it holds no vote and no entry. */
  abandon(how: Abandonment): void;
  /** Releases the directory lock. */
  close(): void;
}

export const LOG = "wal";
export const LEDGER_FILE = "ledger.db";
/** Holds the audit logs from a backup, in one folder for each node. */
export const RESTORED_AUDIT = "restored";
export const AUDIT = "audit";
export const SNAPSHOTS = "snapshots";
export const VOTES = "votes";
/** Every folder that a node creates in its data directory. A recovery leaves other folders where they are. */
export const NODE_FOLDERS: readonly string[] = [LOG, SNAPSHOTS, VOTES, AUDIT, RESTORED_AUDIT];
/** The folder in which `recover` works. */
export const RECOVERING = "recovering";
/** These files distinguish a directory with a node's state from one whose creation was interrupted. */
const STATE = [IDENTITY_FILE, PEERS_FILE, LOG, SNAPSHOTS, VOTES];
/** These files exist before a directory has an identity. */
const FIRST_FILES = ["VERSION", "pid", "lock-journal", "lock"];
/**
 * The file that marks a directory as holding no vote and no entry. It contains the incarnation. See {@link isUnused}.
 */
export const UNUSED_MARK = "unused";
const OURS = new Set([...FIRST_FILES, UNUSED_MARK, MARK_FILE, SUSPECTS_FILE, ...STATE]);
/**
 * The *early files*: those that a node can write before its first handshake with a peer. The identity and the ledger's
 * files are handled separately.
 */
const EARLY_FILES = new Set([
  LOG,
  SNAPSHOTS,
  VOTES,
  AUDIT,
  MARK_FILE,
  SUSPECTS_FILE,
  "known-tokens",
  "ledger-peers",
  "redis.json",
]);

/**
 * Opens or creates the data directory.
 *
 * @throws {StartError} if it is not a writable directory, is in use, belongs to another cluster or node, or has a newer
 * format
 */
export function openDataDirectory(dataDirectory: string, options: DataDirectoryOptions): DataDirectory {
  const path = resolve(dataDirectory);
  try {
    makeDirectory(path);
    refuseForeign(path);
    return openLocked(path, options);
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

function openLocked(path: string, options: DataDirectoryOptions): DataDirectory {
  const lock = lockDirectory(path);
  try {
    // A rename just before a crash may not be durable yet. Sync before relying on it.
    syncDirectory(path);
    let identity = openIdentity(path, options);
    let abandonment: Abandonment | undefined;
    const { nodes } = (identity.membership ?? options.fresh().membership)?.facts ?? {};
    const peers = new PeerIncarnations(join(path, PEERS_FILE), nodes);
    const logDirectory = join(path, LOG);
    makeDirectory(logDirectory);
    const snapshotDirectory = join(path, SNAPSHOTS);
    makeDirectory(snapshotDirectory);
    const votesDirectory = join(path, VOTES);
    makeDirectory(votesDirectory);
    return {
      path,
      logDirectory,
      votesDirectory,
      snapshotDirectory,
      get hasMet() {
        return peers.hasMet;
      },
      get isAlone() {
        return peers.isAlone;
      },
      get isUnused() {
        return isUnused(path);
      },
      get identity() {
        return identity;
      },
      settle: (replica, membership) => {
        const settled = { ...identity, replica, membership };
        try {
          rewriteIdentity(path, settled);
        } catch (error) {
          throw refuseDirectory(path, error);
        }
        identity = settled;
      },
      knownIncarnation: (replica) => peers.known(replica),
      peerIncarnations: () => peers.all,
      rememberIncarnation: (replica, found) => {
        peers.remember(replica, found);
        removeDurably(path, [UNUSED_MARK]);
      },
      rememberAlone: (alone) => peers.rememberAlone(alone),
      knownAddress: (replica) => peers.addressOf(replica),
      rememberAddress: (replica, address) => peers.rememberAddress(replica, address),
      abandon: (how) => void (abandonment = how),
      close: () => {
        try {
          if (abandonment === undefined || !isUnused(path)) return;
          clearUnused(path, abandonment);
          if (!platform.canDeleteHeldLocks) lock.release();
          removeDurably(path, FIRST_FILES);
        } finally {
          lock.release();
        }
      },
    };
  } catch (error) {
    lock.release();
    throw error;
  }
}

function openIdentity(path: string, options: DataDirectoryOptions): DirectoryIdentity {
  checkVersion(path, !STATE.some((name) => existsSync(join(path, name))));
  // A crash, or a program that does not know the file, can leave the file `unused` in a directory that is in use.
  if (!isUnused(path)) removeDurably(path, [UNUSED_MARK]);
  else if (!hasIdentity(path)) {
    // An unused directory that was emptied completely has no `EARLY_FILES`. If any remain, they could hold a vote,
    // so the node must not reuse the incarnation.
    const keepsIncarnation = options.replacesUnused !== true && !readdirSync(path).some(isEarlyFile);
    clearUnused(path, { keepsIncarnation });
  } else if (options.replacesUnused === true) {
    // This throws if the directory belongs to another node.
    claimIdentity(path, options, undefined);
    clearUnused(path, { keepsIncarnation: false });
  }
  const names = readdirSync(path);
  const fresh = (): DirectoryIdentity => {
    const mark = join(path, UNUSED_MARK);
    const kept = Number(readFileIfThere(mark));
    const identity = { ...options.fresh(), incarnation: isPositive(kept) ? kept : options.identity() };
    const needsPeers = (identity.membership?.voters.length ?? 0) > 1;
    if (needsPeers && !names.some(isEarlyFile)) writeFileDurably(mark, `${identity.incarnation}\n`);
    else removeDurably(path, [UNUSED_MARK]);
    return identity;
  };
  return claimIdentity(path, options, names.includes(LOG) || names.includes(PEERS_FILE) ? undefined : fresh);
}

/**
 * Whether one of several initial members created the directory, and has not exchanged a frame with any peer. Such a
 * directory holds no vote and no entry (rule M1). A missing `peers.json` alone would not prove that, because it can get
 * lost.
 */
export function isUnused(path: string): boolean {
  const mark = join(path, UNUSED_MARK);
  if (!existsSync(mark) || existsSync(join(path, PEERS_FILE))) return false;
  try {
    // The file `unused` counts only for the incarnation that it names. Another node's data may have been copied into
    // the directory.
    const identity = readFileIfThere(join(path, IDENTITY_FILE));
    return identity === undefined || decodeIdentity(identity)?.incarnation === Number(readFileIfThere(mark));
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

/** Removes the identity first and the file `unused` last, so that the next start completes an interrupted removal. */
function clearUnused(path: string, { keepsIncarnation }: Abandonment): void {
  removeDurably(path, [IDENTITY_FILE]);
  removeDurably(path, readdirSync(path).filter(isEarlyFile));
  if (!keepsIncarnation) removeDurably(path, [UNUSED_MARK]);
}

function isEarlyFile(name: string): boolean {
  return EARLY_FILES.has(finished(name)) || name.startsWith(LEDGER_FILE);
}

function removeDurably(path: string, names: readonly string[]): void {
  const present = names.map((name) => join(path, name)).filter((file) => existsSync(file));
  // Wine 8, which tests the Windows executable, fails a recursive removal even of a plain file.
  for (const file of present) rmSync(file, { recursive: statSync(file).isDirectory() });
  if (present.length > 0) syncDirectory(path);
}

/** Removes the temporary suffix, giving the name that the file has once its write is complete. */
function finished(name: string): string {
  return name.endsWith(UNFINISHED) ? name.slice(0, -UNFINISHED.length) : name;
}

/** Whether the directory has belonged to a node before. */
export function hasIdentity(dataDirectory: string): boolean {
  return existsSync(join(resolve(dataDirectory), IDENTITY_FILE));
}

/**
 * Reads the directory like {@link openDataDirectory}, but without changing or locking it.
 *
 * @returns undefined if starting a node would create the directory
 * @throws {StartError} as `openDataDirectory` does
 */
export function inspectDataDirectory(dataDirectory: string, wanted: WantedIdentity): InspectedDirectory | undefined {
  const path = resolve(dataDirectory);
  try {
    try {
      statSync(path);
    } catch (error) {
      if (!["ENOENT", "EACCES"].includes(errorCode(error) ?? "")) throw error;
      if (statSync(nearestExisting(path)).isDirectory()) return undefined;
      // Windows reports a path below a file as missing.
      throw notDirectory(path);
    }
    refuseForeign(path);
    const names = readdirSync(path);
    if (!STATE.some((name) => names.includes(name))) return undefined;
    if (isUnused(path) && !hasIdentity(path)) return undefined;
    checkVersion(path, false);
    const identity = claimIdentity(path, wanted, undefined);
    const peers = new PeerIncarnations(join(path, PEERS_FILE), identity.membership?.facts?.nodes);
    return {
      path,
      identity,
      hasMet: peers.hasMet,
      knownIncarnation: (replica) => peers.known(replica),
      peerIncarnations: () => peers.all,
    };
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

/**
 * Returns the path or its closest ancestor that exists. On Windows even the root may be missing, and is then returned.
 */
function nearestExisting(path: string): string {
  return existsSync(path) || path === dirname(path) ? path : nearestExisting(dirname(path));
}

/** Says why this user could not create the data directory or write to it, if so. */
export function unwritableDirectory(dataDirectory: string): string | undefined {
  const path = resolve(dataDirectory);
  try {
    accessSync(nearestExisting(path), constants.W_OK | constants.X_OK);
    return undefined;
  } catch (error) {
    const refusal = refuseDirectory(path, error);
    return messageOf(refusal);
  }
}

/** Durably creates the directory and its parents. */
export function makeDirectory(path: string): void {
  const first = mkdirSync(path, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let at = path; ; at = dirname(at)) {
    syncDirectory(dirname(at));
    if (at === resolve(first) || at === dirname(at)) return;
  }
}

/** Takes the place of `VERSION` while `restore` or `recover` builds a directory, so no node starts on partial state. */
export const UNFINISHED_MARK = "unfinished";

export function cutShort(path: string): string {
  return `The data directory ${path} is unfinished because "mufakat restore" or "mufakat recover" was interrupted: run that command again.`;
}

/** Refuses a directory with unrelated files, such as a home directory. Hidden files and `lost+found` are allowed. */
function refuseForeign(path: string): void {
  const names = readdirSync(path);
  if (names.includes("VERSION")) return;
  if (names.some((name) => finished(name) === UNFINISHED_MARK || name === RECOVERING)) {
    throw new StartError(cutShort(path));
  }
  const foreign = names.find((name) => !OURS.has(finished(name)) && !name.startsWith(".") && name !== "lost+found");
  if (foreign === undefined) return;
  throw new StartError(
    `The directory ${path} is not a data directory and not empty (it has ${foreign}): choose another --data.`,
  );
}

function notDirectory(path: string): StartError {
  return new StartError(`The data directory ${path} is not a directory: choose another --data.`);
}

/** These codes mean that the lock file is not an SQLite database. */
const DAMAGED = /^SQLITE_(NOTADB|CORRUPT|ERROR)/;

/** Converts an operating system error under `path` to a {@link StartError}. Returns other errors unchanged. */
export function refuseDirectory(path: string, error: unknown): unknown {
  if (error instanceof StartError) return error;
  const code = errorCode(error);
  switch (code) {
    case undefined:
      return error;
    case "EEXIST":
    case "ENOTDIR":
    case "ELOOP":
    case "ENAMETOOLONG":
      return notDirectory(path);
    case "EACCES":
    case "EPERM":
    case "EROFS":
    case "SQLITE_CANTOPEN":
    case "SQLITE_READONLY":
    case "SQLITE_PERM":
      return new StartError(
        code === "EROFS" || isReadOnly(path)
          ? `The data directory ${path} is on a read-only file system: mount it writable or choose another --data.`
          : `The data directory ${path} is not writable by this user: change its owner or choose another --data.`,
      );
    case "ENOSPC":
    case "EDQUOT":
    case "EFBIG":
    case "SQLITE_FULL":
      return new PassingStartError(
        `The disk of the data directory ${path} is full: free some space or choose another --data.`,
      );
    default:
      return new (DAMAGED.test(code) ? StartError : PassingStartError)(
        `The data directory ${path} cannot be used (${code}): choose another --data.`,
      );
  }
}

/** Like {@link refuseDirectory}, for a running node. Returns a plain error, because a restart may succeed. */
export function explainFailure(path: string, error: Error): Error {
  const refusal = refuseDirectory(path, error);
  return refusal instanceof StartError && refusal !== error ? new Error(refusal.message, { cause: error }) : error;
}

/** SQLite's error codes do not distinguish a read-only file system from a file owned by another user. */
function isReadOnly(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return false;
  } catch (error) {
    return errorCode(error) === "EROFS";
  }
}
