/**
 * Sends the lines of `--ndjson`, each once and in their order.
 *
 * One batch is under way at a time, because a node may refuse a batch and accept the next. Each has an idempotency key,
 * which makes its retries safe. After a failure, a *resume point* tells the next run where to go on. If the outcome of
 * the last batch is unknown, the point also holds that batch's last line and key, so that the next run can repeat it.
 */
import { shownName } from "../../../api/names.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import type { RawJson } from "../../../library/client/json.ts";
import { CliError, withProgress } from "../cli-error.ts";
import type { CommandContext } from "../definition/command.ts";
import { optionalFlag } from "../definition/flags.ts";
import { batchesOf, type ItemOptions, otherInput, type Start } from "./json-lines.ts";
import { progressBar } from "./output.ts";

/** Written as `FIRST` or `FIRST-LAST:KEY`. */
interface ResumePoint extends Start {
  readonly key?: string;
}

interface LoadFlags {
  readonly ndjson: boolean;
  readonly resume?: ResumePoint | undefined;
}

interface Load<Item> extends ItemOptions<Item> {
  readonly input: AsyncIterable<Uint8Array>;
  /** The size of the input, if it is known. */
  readonly totalBytes: number | undefined;
  /** Runs before the first batch. Its failure also says how to go on. */
  checkName?(): Promise<void>;
  send(items: Item[], options: CallOptions): Promise<void>;
}

/** For a command's help. */
export const LOAD_HELP =
  "--ndjson sends its lines in order and in batches, without waiting for the end of the input. " +
  "If it fails part of the way, it prints the --resume with which to go on.";

export const resumeFlag = optionalFlag(
  "Go on with --ndjson at this line of the same input, as its error message says",
  "POINT",
  parsePoint,
);

export function checkResume({ ndjson, resume }: LoadFlags): void {
  if (resume !== undefined && !ndjson) throw new CliError("usage", "--resume needs --ndjson.");
}

/**
 * @returns the number of lines that this run has sent
 * @throws {CliError} that says how many lines were stored, and how to go on
 */
export async function loadLines<Item extends { readonly data: RawJson }>(
  context: CommandContext<LoadFlags>,
  load: Load<Item>,
): Promise<number> {
  const { noun, totalBytes } = load;
  const [step, verb] = noun === "job" ? ["adding", "added"] : ["publishing", "published"];
  const bar = progressBar(context.process.stderr, "bytes", totalBytes !== undefined);
  const start: ResumePoint = context.flags.resume ?? { firstLine: 1 };
  let point = start;
  let count = 0;
  let unsubscribe = (): void => {};
  try {
    await load.checkName?.();
    // The reader stops listening at the end of the input, but the first signal must also let the last batch finish.
    unsubscribe = context.signals.subscribe(() => unsubscribe());
    for await (const { items, lastLine, inputBytes } of batchesOf(load.input, context.signals, load, start)) {
      const key = point.key ?? crypto.randomUUID();
      try {
        await load.send(items, { idempotencyKey: key });
      } catch (error) {
        if (point.key === undefined && mayHaveTakenEffect(error)) point = { ...point, lastLine, key };
        throw isKeyReused(error) ? otherInput() : error;
      }
      count += items.length;
      point = { firstLine: lastLine + 1 };
      bar.update(step, inputBytes, totalBytes ?? inputBytes);
    }
    return count;
  } catch (error) {
    // Only a load that has stored nothing at all may start over.
    if (point === start && context.flags.resume === undefined) throw error;
    const stored = count === 1 ? `1 ${noun} was` : `${count} ${noun}s were`;
    const progress = { [verb]: count, resume: pointText(point) };
    throw withProgress(error, `${stored} ${verb} before that. ${advice(point)}`, progress);
  } finally {
    unsubscribe();
    bar.end();
  }
}

/** A refusal is not always definite, because an earlier attempt of the same call may have succeeded. */
function mayHaveTakenEffect(error: unknown): boolean {
  return error instanceof CliError && error.cause instanceof MufakatError && error.cause.outcome === "unknown";
}

function isKeyReused(error: unknown): boolean {
  const details = error instanceof CliError ? (error.details as { readonly header?: string } | undefined) : undefined;
  return details?.header === "Idempotency-Key";
}

function advice(point: ResumePoint): string {
  const command = `send the same input with --resume ${pointText(point)}`;
  if (point.lastLine === undefined) return `To go on, ${command}.`;
  // The key's time began when the batch was stored, which may have been at the first of many attempts.
  const minutes = (limits.idempotencyKeyKeepMs - limits.maxRetryMs) / 60_000;
  return `To go on, ${command} within ${minutes} minutes; later, lines ${point.firstLine} to ${point.lastLine} could be stored twice.`;
}

function pointText({ firstLine, lastLine, key }: ResumePoint): string {
  return lastLine === undefined ? String(firstLine) : `${firstLine}-${lastLine}:${key}`;
}

function parsePoint(text: string): ResumePoint {
  const [, first, last, key] = /^([1-9]\d{0,14})(?:-(\d{1,15}):([\da-f-]{36}))?$/.exec(text) ?? [];
  const firstLine = Number(first);
  if (first !== undefined && key === undefined) return { firstLine };
  if (key !== undefined && Number(last) >= firstLine) return { firstLine, lastLine: Number(last), key };
  throw new StartError(`--resume must be a line's number, or as an error has printed it, not ${shownName(text)}.`);
}
