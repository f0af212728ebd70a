import type { ErrorCode } from "../../api/errors.ts";
import { PassingStartError, StartError } from "../../core/kernel/start-error.ts";
import { exitCode } from "./exit-code.ts";
import { printable } from "./streams/output.ts";

/** Error codes that the CLI itself raises, and their exit codes. */
export const ownCodes = {
  usage: exitCode.usage,
  configuration: exitCode.configuration,
  not_now: exitCode.notNow,
  not_json: exitCode.badData,
  not_an_export: exitCode.badData,
  not_proven: exitCode.badData,
  not_a_backup: exitCode.badData,
  damaged_backup: exitCode.badData,
  foreign_backup: exitCode.badData,
  partial_backup: exitCode.badData,
  wrong_key: exitCode.badData,
  other_format: exitCode.badData,
  unreachable: exitCode.unavailable,
  refused: exitCode.failure,
  node_failed: exitCode.failure,
  output_closed: exitCode.failure,
  empty: exitCode.failure,
  job_failed: exitCode.failure,
  job_pending: exitCode.failure,
  interrupted: exitCode.failure,
  unexpected: exitCode.defect,
} as const;

export type CliErrorCode = keyof typeof ownCodes | ErrorCode;

/** An expected failure of a command, with a one-sentence message and a stable code. */
export class CliError extends Error {
  override name = "CliError";

  constructor(
    readonly code: CliErrorCode,
    message: string,
    options: ErrorOptions & { readonly details?: unknown; readonly exitCode?: number } = {},
  ) {
    super(message, options);
    this.details = options.details;
    this.exitCode = options.exitCode ?? exitCodeOf(code);
  }

  /** The `details` of the node's error, unchanged. */
  readonly details: unknown;
  readonly exitCode: number;
}

/** `unreachable` is also an API error code, for a cached value that cannot be fetched. Both exit with the same code. */
function isOwnCode(code: CliErrorCode): code is keyof typeof ownCodes {
  return Object.hasOwn(ownCodes, code);
}

function exitCodeOf(code: CliErrorCode): number {
  return isOwnCode(code) ? ownCodes[code] : exitCode.failure;
}

/** Maps temporary start errors to `not_now`, so that a supervisor restarts the command. */
export async function supervised(run: () => Promise<void>): Promise<void> {
  try {
    await run();
  } catch (error) {
    throw error instanceof PassingStartError ? new CliError("not_now", error.message, { cause: error }) : error;
  }
}

/** Converts any thrown value to a `CliError`. Unexpected errors keep their stack trace for the bug report. */
export function asCliError(error: unknown): CliError {
  if (error instanceof CliError) return error;
  if (error instanceof StartError) return new CliError("configuration", error.message);
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new CliError("unexpected", `unexpected: ${text}`, { cause: error });
}

/** Formats an error for standard error, without a trailing newline. */
export function errorText({ code, message, details }: CliError, asJson: boolean): string {
  // Only a stack trace may span lines. Other messages can quote untrusted text and are kept to one line.
  if (!asJson) return `mufakat: ${code === "unexpected" ? message : printable(message)}`;
  return JSON.stringify({ error: details === undefined ? { code, message } : { code, message, details } });
}

/** Adds to an error a description of what the command had done before it failed. */
export function withProgress(error: unknown, sentence: string, progress: object): unknown {
  if (!(error instanceof CliError)) return error;
  const { code, message, details, exitCode } = error;
  return new CliError(code, `${message} ${sentence}`, { details: { ...progress, cause: details }, exitCode });
}
