import { existsSync } from "node:fs";
import { constants } from "node:os";
import { errorCode, messageOf } from "../../../core/kernel/thrown.ts";
import type { CliContext } from "../../context.ts";
import { exitCode } from "../../support/exit-code.ts";
import { pause } from "../../support/pause.ts";
import { platform, signalGroup, signalIfPossible } from "../../../node/io/platform.ts";
import { type Descendants, trackDescendants } from "../../../node/io/job-object.ts";

/** How long signalled processes get to exit before any that remain in their group count as survivors. */
const GROUP_EXIT_MS = 500;
const GROUP_POLL_MS = 10;

/** The command could not be started. */
export class NotStarted extends Error {
  override name = "NotStarted";

  constructor(
    message: string,
    readonly code: number,
  ) {
    super(message);
  }
}

/** The command of `lock run`. It inherits the standard streams. */
export class Child {
  private readonly running: Bun.Subprocess<"inherit", "inherit", "inherit">;
  /**
   * Without a terminal the command gets its own process group, so that a script can be stopped with all its children.
   * On a terminal it stays in this group, because a background group cannot read the terminal.
   */
  private readonly isGroup: boolean;
  /** Tracks the command's descendant processes on Windows, in place of a process group. */
  private readonly descendants: Descendants | undefined;

  /** @throws {NotStarted} */
  constructor(context: CliContext, command: readonly string[], environment: Record<string, string | undefined>) {
    this.isGroup = platform.hasSignals && !context.hasTerminal;
    const [program = ""] = command;
    const path = pathOf(program, environment);
    try {
      if (!platform.hasSignals) this.descendants = trackDescendants();
      this.running = this.spawn(command, environment);
    } catch (error) {
      if (path === undefined || errorCode(error) !== "ENOEXEC") throw notStarted(program, path, error);
      // Run a script without #! through sh, as execvp(3) does.
      this.running = this.spawn(["/bin/sh", path, ...command.slice(1)], environment);
    }
  }

  private spawn(command: readonly string[], environment: Record<string, string | undefined>) {
    return Bun.spawn([...command], {
      stdin: "inherit",
      stdout: "inherit",
      stderr: "inherit",
      env: environment,
      detached: this.isGroup,
    });
  }

  /** Resolves to the exit code, or to 128 + n if signal n killed the command. */
  async ended(): Promise<number> {
    await this.running.exited;
    const { signalCode, exitCode: code } = this.running;
    return typeof signalCode === "string" ? signalExitCode(signalCode) : (code ?? exitCode.failure);
  }

  /** Returns `process PID` if the command is running and mufakat may not signal it, for example after sudo. */
  get outOfReach(): string | undefined {
    const { pid } = this.running;
    const isRefused = platform.hasSignals && this.isRunning && signalIfPossible(pid, 0) === "refused";
    return isRefused ? `process ${pid}` : undefined;
  }

  private get isRunning(): boolean {
    return this.running.exitCode === null && this.running.signalCode === null;
  }

  send(signal: NodeJS.Signals): void {
    if (this.isGroup) signalGroup(this.running.pid, signal);
    else if (this.isRunning) signalIfPossible(this.running.pid, signal);
  }

  /**
   * Sends SIGTERM, then SIGKILL to any remaining processes once the command exits or the grace period ends. Windows
   * cannot ask a process to stop, so there is no grace period.
   *
   * @returns the processes that are known to have survived, such as `process 7`
   */
  async stop(graceMs: number): Promise<string | undefined> {
    if (this.descendants !== undefined) {
      const survivors = await this.descendants.kill();
      return survivors.length === 0 ? undefined : survivors.map((id) => `process ${id}`).join(", ");
    }
    this.send("SIGTERM");
    // A stopped process handles SIGTERM only after it resumes.
    this.send("SIGCONT");
    await Promise.race([this.running.exited, pause(graceMs)]);
    this.send("SIGKILL");
    const { outOfReach } = this;
    if (outOfReach !== undefined) return outOfReach;
    await this.running.exited;
    return this.groupOutOfReach();
  }

  /**
   * Names the process group if it still has processes that mufakat may not signal. A signal to a group succeeds if it
   * reaches any member, so the permission error appears only after the other members have exited.
   */
  async groupOutOfReach(): Promise<string | undefined> {
    if (!this.isGroup) return undefined;
    const { pid } = this.running;
    const deadlineMs = performance.now() + GROUP_EXIT_MS;
    while (signalGroup(pid, 0) !== "gone" && performance.now() < deadlineMs) await pause(GROUP_POLL_MS);
    return signalGroup(pid, 0) === "refused" ? `process group ${pid}` : undefined;
  }
}

/** Resolves the program as a shell would. */
function pathOf(program: string, environment: Record<string, string | undefined>): string | undefined {
  if (program.includes("/")) return existsSync(program) ? program : undefined;
  return Bun.which(program, { PATH: environment["PATH"] ?? "" }) ?? undefined;
}

function notStarted(program: string, path: string | undefined, error: unknown): NotStarted {
  const code = errorCode(error) ?? "";
  const said = `cannot run "${program}"`;
  if (code === "ENOENT" && path === undefined) {
    return new NotStarted(`${said}: command not found.`, exitCode.commandNotFound);
  }
  const reasons: Readonly<Record<string, string>> = {
    ENOENT: "the interpreter in its #! line does not exist",
    EACCES: "it is not executable",
    EFTYPE: "it is not executable",
    E2BIG: "its arguments and the environment are too long",
  };
  const reason = reasons[code] ?? messageOf(error);
  return new NotStarted(`${said}: ${reason}.`, exitCode.cannotExecute);
}

/** The exit code that a shell reports for a process killed by this signal. */
export function signalExitCode(signal: NodeJS.Signals): number {
  return exitCode.signalled + (constants.signals[signal] ?? 0);
}
