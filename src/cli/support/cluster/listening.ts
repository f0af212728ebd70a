/** What the commands share that print changes until they are stopped. */
import { CliError } from "../cli-error.ts";
import { type CommandContext, warningLine } from "../definition/command.ts";
import { integerBetween, optionalFlag } from "../definition/flags.ts";
import { exitCode } from "../exit-code.ts";
import { pause } from "../pause.ts";
import { jsonLine } from "../streams/output.ts";

/** The pause after a read has failed with all its retries. */
const PAUSE_MS = 1_000;
const MAX_COUNT = 999_999_999;

export const LISTENING_EXIT_CODES =
  "0 stopped by a signal, --count or a closed pipe, 1 refused or a gap, 69 cluster unavailable at the start";

export function countFlag(brief: string) {
  return optionalFlag(brief, "N", integerBetween("--count", 1, MAX_COUNT));
}

/** Runs `listen` with a signal that SIGINT and SIGTERM abort. An error after that is no failure. */
export async function untilStopped(
  context: CommandContext,
  listen: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const stop = new AbortController();
  const end = context.signals.subscribe(() => stop.abort());
  try {
    await listen(stop.signal);
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    end();
  }
}

/** Retries through any outage. @throws {CliError} if the read is refused or the signal aborts */
export async function throughOutages<Page>(
  context: CommandContext,
  signal: AbortSignal,
  read: () => Promise<Page>,
): Promise<Page> {
  for (let failures = 0; ; failures++) {
    try {
      return await read();
    } catch (error) {
      if (signal.aborted || !(error instanceof CliError)) throw error;
      // After a failover, the remaining nodes may have no room for all listeners at once.
      if (error.exitCode !== exitCode.unavailable && error.code !== "limit") throw error;
      // Write directly, because `context.warn` prints each sentence only once and would hide a second outage.
      if (failures === 0 && !context.json) {
        context.process.stderr.write(warningLine(`waiting for the cluster: ${error.message}`));
      }
      await pause(PAUSE_MS, signal);
    }
  }
}

/**
 * Unlike other warnings, that of a gap also appears with `--json`, because scripts need it too.
 *
 * @param sentence says what may be missing after the position
 * @throws {CliError} without `--skip-gaps`
 */
export function passGap(
  { flags, json, process }: CommandContext<{ readonly skipGaps: boolean }>,
  sentence: string,
  after: number | string,
): void {
  if (!flags.skipGaps) {
    const remedy = `To go on without them, pass --after ${after} --skip-gaps.`;
    throw new CliError("refused", `${sentence} ${remedy}`, { details: { gap: { after } } });
  }
  process.stderr.write(json ? `${jsonLine({ gap: { after } })}\n` : warningLine(sentence));
}
