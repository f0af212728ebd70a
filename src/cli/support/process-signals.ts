import { readFileSync } from "node:fs";
import { constants } from "node:os";
import { isatty } from "node:tty";
import type { Environment } from "../../node/settings/settings.ts";
import type { StopSignal, StopSignals } from "../context.ts";
import { platform } from "../../node/io/platform.ts";

/** The part of Node's `process` that signals come from. */
export interface SignalSource {
  readonly ppid: number;
  readonly env: Environment;
  on(signal: StopSignal, listener: (signal: StopSignal) => void): unknown;
  off(signal: StopSignal, listener: (signal: StopSignal) => void): unknown;
}

const PARENT_POLL_MS = 250;
const TERMINAL_POLL_MS = 250;
/**
 * A SIGHUP counts as a real hangup, and not as a reload, if the terminal closes within this many polls before or after
 * it.
 */
const HANGUP_POLLS = 8;

/**
 * Delivers this process's stop signals to commands.
 *
 * npm and npx run commands through a shell and forward SIGTERM only to that shell. dash then exits and orphans the
 * command, so under npm this class treats the loss of the parent as SIGTERM. If npm is killed or gets SIGHUP, the shell
 * survives, so the shell's parent is watched too.
 */
export class ProcessSignals implements StopSignals {
  private readonly parent: number;
  private readonly npm: number | undefined;
  private hasStopSignal = false;

  /** @param parentOf returns the parent of a process, if that process is `sh -c` */
  constructor(
    private readonly source: SignalSource,
    private readonly parentOf = parentOfShell,
  ) {
    this.parent = source.ppid;
    this.npm = isOfNpm(source.env) ? parentOf(source.ppid) : undefined;
  }

  /** Whether a stop signal arrived while a command was subscribed. */
  get isStopRequested(): boolean {
    return this.hasStopSignal;
  }

  subscribe(listener: (signal: StopSignal) => void, names: readonly StopSignal[] = ["SIGINT", "SIGTERM"]): () => void {
    const told = (signal: StopSignal): void => {
      this.hasStopSignal = true;
      listener(signal);
    };
    for (const name of names) this.source.on(name, told);
    const timer = isOfNpm(this.source.env) ? setInterval(() => this.watchParent(told), PARENT_POLL_MS) : undefined;
    timer?.unref();
    return () => {
      clearInterval(timer);
      for (const name of names) this.source.off(name, told);
    };
  }

  onHangup(reload: () => void, closed: () => void): () => void {
    // On Windows, SIGHUP always means that the console was closed.
    if (!platform.hasSignals) return this.subscribe(closed, ["SIGHUP"]);
    // Losing the terminal alone must not stop the process. nohup(1) ignores SIGHUP and redirects the output, and a
    // disowned process gets no signal.
    const endsWithTerminal = writesToTerminal() && !ignoresSignal("SIGHUP");
    let pollsSinceSignal = Infinity;
    let closedPolls = 0;
    const heard = (): void => {
      pollsSinceSignal = 0;
      reload();
    };
    const poll = (): void => {
      pollsSinceSignal += 1;
      if (writesToTerminal()) return;
      closedPolls += 1;
      const isHangup = pollsSinceSignal <= HANGUP_POLLS;
      if (isHangup || closedPolls > HANGUP_POLLS) clearInterval(timer);
      if (isHangup) closed();
    };
    const timer = endsWithTerminal ? setInterval(poll, TERMINAL_POLL_MS) : undefined;
    this.source.on("SIGHUP", heard);
    return () => {
      clearInterval(timer);
      this.source.off("SIGHUP", heard);
    };
  }

  private watchParent(told: (signal: StopSignal) => void): void {
    // Do not treat npm's exit as another stop signal, because a second signal would force the stop.
    if (this.hasStopSignal) return;
    // A failed lookup, for example when file descriptors run out, does not mean that npm has exited.
    const npm = this.npm === undefined ? undefined : this.parentOf(this.parent);
    if (this.source.ppid !== this.parent || (npm !== undefined && npm !== this.npm)) told("SIGTERM");
  }
}

/** Whether standard output or standard error is a terminal. Becomes false when that terminal is closed. */
function writesToTerminal(): boolean {
  return isatty(1) || isatty(2);
}

/**
 * Whether an npm script runs this program in the foreground. If the program was started in the background or by another
 * program, it should outlive npm's shell.
 */
export function isOfNpm({ npm_lifecycle_script: script = "" }: Environment): boolean {
  const startsUs = /(?:^|[\s;&|("'/])(?:mufakat|main\.ts)(?=[\s;|)"']|$)/.test(script);
  const startsInBackground = /(?<![&>])&(?![&>])/.test(script);
  return startsUs && !startsInBackground;
}

/** Reads the parent of a `sh -c` process from /proc. Returns undefined for other processes and outside Linux. */
export function parentOfShell(processId: number): number | undefined {
  try {
    const command = readFileSync(`/proc/${processId}/cmdline`, "utf8");
    if (!/^(?:[^\0]*\/)?(?:ba|da|z)?sh\0-c\0/.test(command)) return undefined;
    const parent = /^PPid:\s*(\d+)$/m.exec(readFileSync(`/proc/${processId}/status`, "utf8"))?.[1];
    return parent === undefined ? undefined : Number(parent);
  } catch {
    return undefined;
  }
}

/**
 * Whether this process ignores a signal, as under nohup(1). JavaScript has no API for this, so it reads /proc and
 * returns false outside Linux.
 */
export function ignoresSignal(signal: NodeJS.Signals): boolean {
  let status: string;
  try {
    status = readFileSync("/proc/self/status", "utf8");
  } catch {
    return false;
  }
  return isIgnored(status, constants.signals[signal]);
}

/** Tests bit `number - 1` of the `SigIgn` mask. @param status the contents of /proc/PID/status */
export function isIgnored(status: string, number: number): boolean {
  const mask = /^SigIgn:\s*([0-9a-f]{16})$/m.exec(status)?.[1] ?? "0";
  return ((BigInt(`0x${mask}`) >> BigInt(number - 1)) & 1n) === 1n;
}
