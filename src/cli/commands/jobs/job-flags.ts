/** The data and the options that `add` and `schedulers set` give a job. */
import { z } from "zod";
import { Count, JobDelay, jobOptionInputs, PositiveCount, StartLimit } from "../../../api/job-queue/fields.ts";
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import type { RawJson } from "../../../library/client/json.ts";
import type { Input } from "../../../library/client/operations.ts";
import { kebabCase } from "../../../node/settings/setting.ts";
import { CliError } from "../../support/cli-error.ts";
import type { CommandContext, FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, numberFlag, textFlag } from "../../support/definition/flags.ts";
import { jsonOf, readAll, readChunks } from "../../support/streams/input.ts";

type JobFields = Pick<Input<"jobs.add">, keyof typeof jobOptionInputs>;

const backoff = jobOptionInputs.backoff.unwrap().shape;
/** The job's options, including the API's nested fields, as one flat schema with a field for each flag. */
const flat = z.object({
  ...jobOptionInputs,
  backoff: backoff.delay,
  backoff_type: backoff.type,
  backoff_jitter: z.string().regex(/^(0(\.\d+)?|1(\.0+)?)$/, { error: "must be a number from 0 to 1" }),
  group: jobOptionInputs.group.unwrap().shape.id,
  group_concurrency: PositiveCount,
  group_limit: StartLimit.shape.max,
  group_interval: StartLimit.shape.duration,
  keep_completed: Count,
  keep_completed_for: JobDelay,
  keep_failed: Count,
  keep_failed_for: JobDelay,
});

export const jobFlags = {
  name: fieldFlag(flat, "name", "The job's name (default job)", "NAME"),
  priority: numberFlag(flat, "priority", "Jobs without a priority run first, then those with 1, 2 and so on", "N"),
  attempts: numberFlag(flat, "attempts", "How often the job runs at most (default 1)", "N"),
  backoff: numberFlag(flat, "backoff", "Seconds to wait before the next attempt", "SECONDS"),
  backoffType: fieldFlag(flat, "backoff_type", "fixed, or exponential to double the wait (default fixed)", "HOW"),
  backoffJitter: numberFlag(flat, "backoff_jitter", "Shorten each wait at random by up to this fraction", "FRACTION"),
  group: fieldFlag(flat, "group", "The job's group; groups take turns", "KEY"),
  groupConcurrency: numberFlag(flat, "group_concurrency", "Maximum active jobs of the group", "N"),
  groupLimit: numberFlag(flat, "group_limit", "Maximum starts of the group's jobs in each --group-interval", "N"),
  groupInterval: numberFlag(flat, "group_interval", "Seconds for --group-limit (default 1)", "SECONDS"),
  keepCompleted: numberFlag(flat, "keep_completed", "Completed jobs that the queue keeps; 0 removes this job", "N"),
  keepCompletedFor: numberFlag(flat, "keep_completed_for", "Seconds that the queue keeps completed jobs", "SECONDS"),
  keepFailed: numberFlag(flat, "keep_failed", "Failed jobs that the queue keeps; 0 removes this job", "N"),
  keepFailedFor: numberFlag(flat, "keep_failed_for", "Seconds that the queue keeps failed jobs", "SECONDS"),
};

/** Converts the flags to a request's fields. @throws {CliError} if a flag is given without another that it needs */
export function jobFields(flags: FlagValues<typeof jobFlags>): JobFields {
  const { name, priority, attempts, backoff: delay, group: id, groupLimit: max } = flags;
  requireFlag(flags, "backoff", ["backoffType", "backoffJitter"]);
  requireFlag(flags, "group", ["groupConcurrency", "groupLimit"]);
  requireFlag(flags, "groupLimit", ["groupInterval"]);
  const type = flags.backoffType as z.input<typeof backoff.type>;
  const limit = max === undefined ? undefined : { max, duration: flags.groupInterval ?? 1 };
  return {
    name,
    priority,
    attempts,
    backoff: delay === undefined ? undefined : { type, delay, jitter: flags.backoffJitter },
    group: id === undefined ? undefined : { id, concurrency: flags.groupConcurrency, limit },
    remove_on_complete: retention(flags.keepCompleted, flags.keepCompletedFor),
    remove_on_fail: retention(flags.keepFailed, flags.keepFailedFor),
  };
}

function retention(count: number | undefined, age: number | undefined): JobFields["remove_on_fail"] {
  return age === undefined ? count : { count, age };
}

/** @throws {CliError} if one of `dependents` is given without `needed` */
export function requireFlag<Flags>(
  flags: Flags,
  needed: keyof Flags & string,
  dependents: readonly (keyof Flags & string)[],
): void {
  const given = dependents.find((name) => (flags[name] ?? false) !== false);
  if (given === undefined || flags[needed] !== undefined) return;
  throw new CliError("usage", `--${kebabCase(given)} needs --${kebabCase(needed)}.`);
}

export const dataArgument = {
  brief: "The job's data, as JSON (default: standard input)",
  placeholder: "JSON",
  optional: true,
} as const;

export const dataFileFlag = textFlag("Read the data from this file", "FILE");

type DataContext = CommandContext<{ readonly file?: string | undefined }>;

/** The content of `--file`, or else standard input. */
export function openData(context: DataContext): AsyncIterable<Uint8Array> {
  const { file } = context.flags;
  return file === STANDARD_STREAM ? context.input("--file") : readChunks(context, file ?? STANDARD_STREAM);
}

/** Reads a job's data from the argument, or else with {@link openData}. @throws {CliError} */
export async function readData(context: DataContext, argument: string | undefined): Promise<RawJson> {
  if (argument === undefined) return jsonOf(await readAll(openData(context), "the data"), "the data");
  if (context.flags.file !== undefined) throw new CliError("usage", "Give the data either as JSON or with --file.");
  return jsonOf(new TextEncoder().encode(argument), "the data");
}
