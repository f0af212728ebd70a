import { MufakatError } from "../../library/client/errors.ts";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { CliError } from "../support/cli-error.ts";
import { failureText } from "../support/cluster/cluster-client.ts";
import type { CliContext, StopSignal } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { defaultedFlag, optionalFlag, secondsBetween, switchFlag } from "../support/definition/flags.ts";
import { Child, NotStarted, signalExitCode } from "./lock-run/child.ts";
import { takeLock, type Taken } from "./lock-run/take-lock.ts";
import { plain, shortDuration } from "../support/streams/output.ts";
import { validName } from "../support/definition/names.ts";
import { clientCommand, type ClientContext } from "../support/definition/client-command.ts";
import type { CommandContext, FlagValues } from "../support/definition/command.ts";
import { platform } from "../../node/io/platform.ts";

type Granted = Extract<Taken, { type: "granted" }>;

const DEFAULT_GRACE_MS = 5_000;
const FORWARDED: readonly StopSignal[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];

const lockRunFlags = {
  shared: switchFlag("Acquire the lock in shared mode"),
  ttl: defaultedFlag("Session TTL in seconds, 1 to 86400", "SECONDS", secondsBetween("--ttl", 1, 86_400), "30"),
  wait: optionalFlag(
    "Seconds to wait for the lock; 0 tries once (default: no limit)",
    "SECONDS",
    secondsBetween("--wait", 0, 999_999_999),
  ),
  grace: optionalFlag(
    "Seconds from SIGTERM to SIGKILL (default: 5, or --ttl / 4 if less)",
    "SECONDS",
    secondsBetween("--grace", 0, 43_200),
  ),
  conflictExitCode: optionalFlag("Exit code to use instead of 74, like flock -E", "CODE", parseExitCode),
};

export const lockRunCommand = clientCommand({
  brief: "Run a command while holding a distributed lock",
  customUsage: ["NAME [--shared] [--ttl SECONDS] [--wait SECONDS] [--url URL,URL…] -- COMMAND [ARG…]"],
  details: [
    "Waits for the lock, runs the command and releases the lock when the command exits. It keeps its position in " +
      "the wait queue, but gives up after 30 s if no node answers. Finding a node can take up to 5 s per node, " +
      "even with --wait 0. Listings show it as session-N@HOST:PID.",
    "The command is looked up in PATH and runs without a shell, except that a script without #! runs in sh. " +
      "Its environment has MUFAKAT_LOCK (the name), MUFAKAT_LOCK_SESSION (the secret session id) and " +
      "MUFAKAT_FENCING_TOKEN. The token exceeds that of every earlier conflicting grant: store it with your " +
      "writes.",
    "The session is renewed every third of --ttl. If it ends, is within --grace of expiring, or no longer holds the " +
      "lock at a renewal, the command gets SIGTERM, then SIGKILL after --grace, which may be at most half of --ttl. If mufakat itself is " +
      "killed, the lock expires within --ttl but the command keeps running.",
    "SIGINT, SIGTERM, SIGHUP and SIGQUIT are forwarded unless already ignored, as under nohup. Without a " +
      "terminal they go to the command's whole process group.",
    "mufakat may not signal a command of another user, as with sudo after the --. It then says that the command " +
      "still runs, and waits for it. Put sudo before mufakat instead.",
    "Windows has no signals. There a lost lock terminates the command and its children without a grace period, " +
      "and killing mufakat also ends the command, but not its children.",
    "To tell mufakat's failures from the command's, look for a line on standard error that starts with " +
      '"mufakat:". Exit codes 1 and 2 always come from the command, unless chosen with --conflict-exit-code.',
  ],
  exitCodes:
    "the command's own, or 69 cluster unavailable, 74 not acquired within --wait, 75 lock lost, 76 refused, " +
    "126 command not executable, 127 command not found, 128 + n stopped by signal n",
  args: [{ brief: "Name of the lock", placeholder: "NAME" }],
  flags: lockRunFlags,
  withoutJson: true,
  async run(context, name) {
    context.process.exitCode = await lockRun(context, name);
  },
});

async function lockRun(context: ClientContext<FlagValues<typeof lockRunFlags>>, name: string): Promise<number> {
  const { flags } = context;
  const command = context.childCommand ?? [];
  const graceMs = flags.grace ?? Math.min(DEFAULT_GRACE_MS, flags.ttl / 4);
  if (graceMs > flags.ttl / 2) throw new CliError("usage", "--grace must be at most half of --ttl.");
  const client = context.client();
  const signals = new Signals(context);
  try {
    const taken = await takeLock({
      client,
      name: validName("lock", name),
      lockType: flags.shared ? "shared" : "exclusive",
      ttlMs: flags.ttl,
      graceMs,
      deadlineMs: flags.wait === undefined ? Number.POSITIVE_INFINITY : performance.now() + flags.wait,
      stepMs: limits.maxWaitMs,
      signal: signals.stopRequested,
    });
    switch (taken.type) {
      case "granted": {
        const code = await runHolding(context, taken, { name, command, graceMs, signals });
        const { closeFailure } = taken.keeper;
        if (closeFailure !== undefined) {
          context.warn(
            `${name} may stay locked for up to ${shortDuration(flags.ttl)}, unless you free it with "mufakat session close". ` +
              `Its release failed: ${failureText(closeFailure)}`,
          );
        }
        return code;
      }
      case "held":
        say(context, describeHolders(name, taken.refusal));
        return flags.conflictExitCode ?? exitCode.notAcquired;
      case "refused":
        say(context, `${name}: ${taken.sentence}`);
        return exitCode.refused;
      case "stopped":
        return signals.exitCode;
    }
  } catch (error) {
    if (!(error instanceof MufakatError)) throw error;
    say(context, `${name} was not acquired: ${failureText(error)}`);
    return exitCode.unavailable;
  } finally {
    signals.end();
  }
}

interface RunOptions {
  readonly name: string;
  readonly command: readonly string[];
  readonly graceMs: number;
  readonly signals: Signals;
}

async function runHolding(
  context: CommandContext,
  { keeper, fencingToken }: Granted,
  { name, command, graceMs, signals }: RunOptions,
): Promise<number> {
  let child: Child;
  try {
    // A signal arrived after the grant. The command has not started, so only the lock needs releasing.
    if (signals.stopRequested.aborted) {
      await keeper.close();
      return signals.exitCode;
    }
    child = new Child(context, command, {
      ...context.environment,
      MUFAKAT_LOCK: name,
      MUFAKAT_FENCING_TOKEN: String(fencingToken),
      MUFAKAT_LOCK_SESSION: keeper.id,
    });
  } catch (error) {
    await keeper.close();
    if (!(error instanceof NotStarted)) throw error;
    say(context, error.message);
    return error.code;
  }
  signals.passTo(child);
  const ended = child.ended();
  const first = await Promise.race([ended, keeper.lost]);
  const lostBecause = typeof first === "string" ? first : keeper.lostBecause;
  if (lostBecause !== undefined) {
    await stopCommand(context, child, `${name} was lost: ${lostBecause}`, graceMs);
    if (child.outOfReach !== undefined) await ended;
    await keeper.close();
    return exitCode.lockLost;
  }
  const code = await ended;
  const survivors = signals.hasForwarded ? await child.groupOutOfReach() : undefined;
  if (survivors !== undefined) context.warn(`Releasing ${name}, but part of ${stillRuns(survivors)}`);
  if (await keeper.close()) return code;
  // The lock was released since the last renewal, or the session expired while the machine was suspended.
  say(context, `${name} was lost before the command exited with ${code}.`);
  return exitCode.lockLost;
}

async function stopCommand(context: CliContext, child: Child, loss: string, graceMs: number): Promise<void> {
  const { outOfReach } = child;
  say(context, outOfReach === undefined ? `${loss}; stopping the command.` : `${loss}, but ${stillRuns(outOfReach)}`);
  const survivors = await child.stop(graceMs);
  if (survivors !== undefined && survivors !== outOfReach) say(context, stillRuns(survivors));
}

/** @param processes a description such as `process 7` */
function stillRuns(processes: string): string {
  return `the command still runs: mufakat may not signal ${processes}. Stop it yourself, and next time run mufakat as the command's user.`;
}

/** Handles stop signals: they cancel the wait for the lock, and are forwarded once the command runs. */
class Signals {
  private readonly controller = new AbortController();
  private child: Child | undefined;
  private first: StopSignal | undefined;
  hasForwarded = false;
  readonly end: () => void;

  constructor(context: CommandContext) {
    // Signals ignored by nohup(1), or by `&` in a script, stay ignored.
    const forwarded = FORWARDED.filter((signal) => !context.ignores(signal));
    this.end = context.signals.subscribe((signal) => {
      // The terminal already sent this signal to the command, which may treat a second one as a forced exit.
      const isFromTerminal =
        !platform.hasSignals || (context.hasTerminal && (signal === "SIGINT" || signal === "SIGQUIT"));
      if (this.child === undefined) {
        this.first ??= signal;
        this.controller.abort();
      } else if (!isFromTerminal) {
        const { outOfReach } = this.child;
        if (outOfReach !== undefined) context.warn(`${signal} was not forwarded, so ${stillRuns(outOfReach)}`);
        this.child.send(signal);
        this.hasForwarded = true;
      }
    }, forwarded);
  }

  get stopRequested(): AbortSignal {
    return this.controller.signal;
  }

  /** The exit code if a signal arrived before the command started. */
  get exitCode(): number {
    return signalExitCode(this.first ?? "SIGTERM");
  }

  passTo(child: Child): void {
    this.child = child;
  }
}

function say(context: CliContext, sentence: string): void {
  context.process.stderr.write(plain`mufakat: ${sentence}\n`);
}

function parseExitCode(input: string): number {
  if (/^\d{1,3}$/.test(input) && Number(input) <= 255) return Number(input);
  throw new StartError(`--conflict-exit-code must be a number from 0 to 255, not "${input}".`);
}

interface ShownHolder {
  readonly owner: string;
  readonly lock_type: string;
  readonly held_for_ms?: number;
  readonly expires_in_ms?: number;
}

const SHOWN_HOLDERS = 3;

/** Describes the holders listed in a 423 reply. */
function describeHolders(name: string, { details, message }: MufakatError): string {
  const holders = (details?.["holders"] ?? []) as readonly ShownHolder[];
  if (holders.length === 0) return `${name}: ${message}`;
  const shown = holders.slice(0, SHOWN_HOLDERS).map((holder) => {
    const since = holder.held_for_ms === undefined ? "" : ` for ${shortDuration(holder.held_for_ms)}`;
    return `${holder.owner} (${holder.lock_type}${since})`;
  });
  const more = holders.length > SHOWN_HOLDERS ? ` and ${holders.length - SHOWN_HOLDERS} more` : "";
  return `${name} is held by ${shown.join(", ")}${more}.`;
}
