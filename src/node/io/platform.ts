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
 * - A negative process id does not name a process group.
 */
import { dlopen, FFIType } from "bun:ffi";
import { fsync, fsyncSync, statSync } from "node:fs";
import { errorCode } from "../../core/kernel/thrown.ts";

const isLinux = process.platform === "linux";
const isWindows = process.platform === "win32";

export const platform = {
  /** Whether one process can ask another to stop, reload or pause, and can address a process group. */
  hasSignals: !isWindows,
  /** Whether an open SQLite database can be deleted. */
  canDeleteOpenDatabases: !isWindows,
  /** Whether `setPriority` changes only the calling thread. Elsewhere it would slow down the whole node. */
  hasThreadPriorities: isLinux,
  /** Whether `statfs` names the file system with a number from linux/magic.h. */
  hasFileSystemTypes: isLinux,
  /** Whether a listener can hand its port to a new one without refusing a connection. */
  canSharePorts: isLinux,
  /**
   * This SQLite VFS keeps the WAL index in process memory. The default VFS keeps it in a file, so a database on a full
   * disk cannot even be read. Windows lacks it, and on macOS Bun uses the system's own build of SQLite.
   */
  exclusiveVfs: isLinux ? "unix-excl" : undefined,
  locklessVfs: isWindows ? "win32-none" : "unix-none",
  /** The shell into which a user pastes the commands that we suggest. */
  shell: isWindows ? "powershell" : "sh",
  /** What a node cannot promise here. */
  caveat: caveat(),
} as const;

function caveat(): string | undefined {
  if (isLinux) return undefined;
  const keys = isWindows ? ", and the permissions of key files are neither set nor checked" : "";
  return `Run production nodes on Linux. On this system, a power cut can lose acknowledged writes${keys}.`;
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
export function askToStop(child: Pick<Bun.Subprocess<"pipe">, "kill" | "stdin">): void {
  if (isWindows) void child.stdin.end();
  else child.kill("SIGTERM");
}

/** Signals the process group that a detached child leads. On Windows, it terminates only that child. */
export function signalGroup(leaderProcessId: number, signal: NodeJS.Signals): void {
  signalIfPossible(isWindows ? leaderProcessId : -leaderProcessId, signal);
}

function signalIfPossible(target: number, signal: NodeJS.Signals): void {
  try {
    process.kill(target, signal);
  } catch (error) {
    // macOS and Windows also answer EPERM for a process that is exiting.
    if (!["ESRCH", "EPERM"].includes(errorCode(error) ?? "")) throw error;
  }
}

export interface Descendants {
  /** Terminates them all. Resolves with the ids of those that still run after a few seconds. */
  kill(): Promise<number[]>;
}

const { i32, i64: handle, ptr, u32 } = FFIType;
const JOB_FUNCTIONS = {
  GetCurrentProcess: { args: [], returns: handle },
  CreateJobObjectW: { args: [ptr, ptr], returns: handle },
  AssignProcessToJobObject: { args: [handle, handle], returns: i32 },
  QueryInformationJobObject: { args: [handle, i32, ptr, u32, ptr], returns: i32 },
} as const;
const JOB_OBJECT_BASIC_PROCESS_ID_LIST = 3;
/** Further processes are listed once these have ended. */
const MAX_LISTED = 16_384;
const KILL_DEADLINE_MS = 5_000;
const KILL_POLL_MS = 10;

/**
 * Tracks all processes that descend from this one from now on. Returns undefined where a process group does that.
 *
 * This process joins a Windows job object, which its descendants inherit. Adding only a child would miss what that child
 * has started in the meantime, and `taskkill /T` misses a process whose parent has exited.
 *
 * @throws if Windows refuses the job object
 */
export function trackDescendants(): Descendants | undefined {
  if (!isWindows) return undefined;
  const kernel = dlopen("kernel32.dll", JOB_FUNCTIONS).symbols;
  const job = kernel.CreateJobObjectW(null, null);
  if (kernel.AssignProcessToJobObject(job, kernel.GetCurrentProcess()) === 0) {
    throw new Error("Windows refused the job object that is needed to stop it");
  }
  const running = (): number[] => {
    // Two counts of 32 bits precede the ids.
    const list = new BigUint64Array(1 + MAX_LISTED);
    kernel.QueryInformationJobObject(job, JOB_OBJECT_BASIC_PROCESS_ID_LIST, list, list.byteLength, null);
    const [, listed = 0] = new Uint32Array(list.buffer);
    if (listed === 0) throw new Error("Windows did not list the processes of the command");
    return Array.from(list.subarray(1, 1 + listed), Number).filter((id) => id !== process.pid);
  };
  return {
    async kill() {
      const deadlineMs = performance.now() + KILL_DEADLINE_MS;
      // A process may start another just before it is terminated.
      for (let ids = running(); ; ids = running()) {
        if (ids.length === 0 || performance.now() > deadlineMs) return ids;
        for (const id of ids) signalIfPossible(id, "SIGKILL");
        await Bun.sleep(KILL_POLL_MS);
      }
    },
  };
}
