/**
 * Everything that a node or a command does differently on macOS and Windows. Only Linux is for production.
 * docs/platforms.md tells users about these differences.
 *
 * On Windows, Bun's files and processes follow libuv (`src/win/fs.c` and `src/win/process.c`):
 *
 * - A sync needs write access to its handle, so syncing a directory as on Linux fails with EPERM.
 * - A file's mode only reflects its read-only attribute. Access control lists decide who may read it.
 * - A process cannot send a signal. SIGTERM, SIGINT and SIGKILL all terminate the target at once, and SIGHUP and
 *   SIGSTOP throw. A process receives only the events of its console, as do all others on that console.
 * - A negative process id does not name a process group. job-object.ts has the replacement.
 */
import { existsSync, fsync, fsyncSync, readFileSync, statSync } from "node:fs";
import { errorCode } from "../../core/kernel/thrown.ts";

const isLinux = process.platform === "linux";
const isWindows = process.platform === "win32";

export const platform = {
  /** Whether one process can ask another to stop, reload or pause, and can address a process group. */
  hasSignals: !isWindows,
  /** Whether an open SQLite database can be deleted. Windows refuses, and Apple's SQLite fails the later reads. */
  canDeleteOpenDatabases: isLinux,
  /** Whether a data directory's lock file can be deleted while it is held. */
  canDeleteHeldLocks: !isWindows,
  /** Apple's SQLite cannot open a WAL database read-only unless its `-shm` file exists. */
  readsWithoutWalIndex: process.platform !== "darwin",
  /** Whether `setPriority` changes only the calling thread. Elsewhere it would slow down the whole node. */
  hasThreadPriorities: isLinux,
  /** Whether `statfs` names the file system with a number from linux/magic.h. */
  hasFileSystemTypes: isLinux,
  /** Whether a listener can hand its port to a new one without refusing a connection. */
  canSharePorts: isLinux,
  /**
   * This SQLite VFS keeps the WAL index in process memory. The default VFS keeps it in a file, so a database on a full
   * disk cannot even be read. Windows lacks this VFS, and on macOS Bun uses the system's own build of SQLite.
   */
  exclusiveVfs: isLinux ? "unix-excl" : undefined,
  locklessVfs: isWindows ? "win32-none" : "unix-none",
  /** The shell into which a user pastes the commands that we suggest. */
  shell: isWindows ? "powershell" : "sh",
  /** The guarantees that a node cannot give on this operating system. */
  caveat: caveat(),
} as const;

function caveat(): string | undefined {
  if (isLinux) return undefined;
  const keys = isWindows ? ", and the permissions of key files are neither set nor checked" : "";
  return `Run production nodes on Linux. On this system, a power cut can lose acknowledged writes${keys}.`;
}

/** Returns a command that shows which process listens on a port. */
export function portOwnerCommand(port: number): string {
  if (isLinux) return `ss -ltnp sport = :${port}`;
  return isWindows ? `netstat -ano | findstr :${port}` : `lsof -i :${port}`;
}

/** Makes the creations, renames and removals in an open directory durable. It does nothing on Windows. */
export function syncOpenDirectory(descriptor: number): void {
  if (!isWindows) fsyncSync(descriptor);
}

/** Like {@link syncOpenDirectory}, on the thread pool. */
export function syncOpenDirectoryOffLoop(descriptor: number, done: (error: Error | null) => void): void {
  if (isWindows) setImmediate(done, null);
  else fsync(descriptor, done);
}

/** Returns a file's permission bits, or 0 if it is missing or the system has none. */
export function permissionsOf(path: string): number {
  return isWindows ? 0 : (statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o777;
}

/** Starts the graceful shutdown of a child that runs with `--supervised`, and so also stops at the end of its input. */
export function requestStop(child: { readonly stdin: { end(): unknown }; kill(signal: "SIGTERM"): void }): void {
  if (isWindows) child.stdin.end();
  else child.kill("SIGTERM");
}

/** `refused` means that every target belongs to another user. */
export type SignalOutcome = "sent" | "gone" | "refused";

/** Signals the process group that a detached child leads. On Windows, it terminates only that child. */
export function signalGroup(leaderProcessId: number, signal: NodeJS.Signals | 0): SignalOutcome {
  return signalIfPossible(isWindows ? leaderProcessId : -leaderProcessId, signal);
}

/** @param signal 0 only checks whether a signal could be sent */
export function signalIfPossible(target: number, signal: NodeJS.Signals | 0): SignalOutcome {
  try {
    process.kill(target, signal);
    return "sent";
  } catch (error) {
    if (errorCode(error) === "ESRCH") return "gone";
    // macOS and Windows also answer EPERM for a process that is exiting.
    if (errorCode(error) === "EPERM") return "refused";
    throw error;
  }
}

/**
 * The most file descriptors that this process may have. Undefined if there is no limit, or the system does not tell.
 */
export function descriptorLimit(): number | undefined {
  if (!isLinux || !existsSync("/proc/self/limits")) return undefined;
  const [, soft] = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8")) ?? [];
  return soft === undefined ? undefined : Number(soft);
}

/** How many file descriptors this process has, or 0 before Linux 6.2. It needs no descriptor itself. */
export function openDescriptors(): number {
  return statSync("/proc/self/fd", { throwIfNoEntry: false })?.size ?? 0;
}
