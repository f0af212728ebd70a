/** Exit codes follow sysexits.h where it has a fitting one, and shell conventions for the command of `lock run`. */
export const exitCode = {
  ok: 0,
  failure: 1,
  usage: 64,
  badData: 65,
  unavailable: 69,
  defect: 70,
  notAcquired: 74,
  lockLost: 75,
  notNow: 75,
  /** Not 1, which the command of `lock run` is likely to use itself. */
  refused: 76,
  configuration: 78,
  cannotExecute: 126,
  commandNotFound: 127,
  /** The base of the exit code after a signal, to which the signal's number is added. */
  signalled: 128,
} as const;

/** The table of exit codes in docs/reference/commands.md. */
export const exitCodeMeanings: Readonly<Record<keyof typeof exitCode, string>> = {
  ok: "Success",
  failure: "The request was refused, a check or a node failed, or the output could not be written",
  usage: "Usage error: an unknown command or flag, or an invalid value",
  badData: "Invalid JSON, backup, export or proof",
  unavailable: "No node answered, there is no leader, or the outcome is unknown",
  defect: "A bug in mufakat: please report the output",
  notAcquired: "`lock run`: the lock was not acquired within `--wait`",
  lockLost: "`lock run`: the lock was lost while the command ran",
  notNow: "`up`, `serve`: a port, address, data directory or disk is unavailable. A supervisor should retry",
  refused: "`lock run`: the cluster refused the request",
  configuration: "Invalid configuration, including `--url`. A supervisor should not retry",
  cannotExecute: "`lock run`: the command is not executable",
  commandNotFound: "`lock run`: the command was not found",
  signalled: "`lock run`: signal n killed the command, or arrived before it started",
};
