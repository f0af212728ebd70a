/**
 * Windows' counterpart of a process group. This code needs `bun:ffi`, so it is not in platform.ts, which
 * `mufakat/testing` also loads under Node.
 */
import { dlopen, FFIType } from "bun:ffi";
import { signalIfPossible } from "./platform.ts";

export interface Descendants {
  /** Terminates all descendant processes. Resolves with the ids of those that still run after a few seconds. */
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
/** The most process ids that one query returns. `kill` queries again until no process is left. */
const MAX_LISTED = 16_384;
const KILL_DEADLINE_MS = 5_000;
const KILL_POLL_MS = 10;

/**
 * Tracks all processes that descend from this one from now on.
 *
 * This process joins a Windows job object, which its descendants inherit. Adding only a child would miss what that
 * child has started in the meantime, and `taskkill /T` misses a process whose parent has exited.
 *
 * @throws if Windows refuses the job object
 */
export function trackDescendants(): Descendants {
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
