/** The help text of a command. `npm run docs` generates docs/reference/commands.md from the same text. */
export interface CommandHelp {
  /** One imperative line without a full stop, also shown in the list of commands. */
  readonly brief: string;
  readonly customUsage?: readonly string[];
  /** Paragraphs, which {@link help} wraps. */
  readonly details?: readonly string[];
  /** What `--json` prints. */
  readonly json?: string;
  /** Defaults to {@link CLIENT_EXIT_CODES}. */
  readonly exitCodes?: string;
}

export const CLIENT_EXIT_CODES = "0 success, 1 refused, 69 cluster unavailable";
export const USAGE_EXIT_CODE = "A usage error exits with 64.";

/** Builds a command's `docs`. The description repeats `brief` at its start, because `--help` does not print both. */
export function help({ brief, customUsage, details = [], json, exitCodes = CLIENT_EXIT_CODES }: CommandHelp) {
  const paragraphs = [
    `${brief}.`,
    ...details,
    ...(json === undefined ? [] : [`JSON output: ${json}.`]),
    `Exit codes: ${exitCodes}. ${USAGE_EXIT_CODE}`,
  ];
  return { brief, ...(customUsage && { customUsage }), fullDescription: paragraphs.map(wrap).join("\n\n") };
}

/** Wraps a paragraph at 100 columns. */
function wrap(paragraph: string): string {
  return paragraph
    .replaceAll("\n", " ")
    .replaceAll(/(.{1,100})(?: |$)/g, "$1\n")
    .trimEnd();
}
