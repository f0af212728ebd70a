/** Output formatting: escaping of untrusted text, JSON, tables, durations and progress bars. */
import { SingleBar } from "cli-progress";
import type { JsonPlaces } from "../../../api/text/json-split.ts";
import { printJson, RawJson } from "../../../library/client/json.ts";
import { parseExactly } from "../../../api/text/exact-json.ts";
import type { Environment } from "../../../node/settings/settings.ts";
import { type CliContext, type CliStream, usesColour } from "../../context.ts";
import { shellWord } from "../../../api/text/shell-word.ts";
import { platform } from "../../../node/io/platform.ts";

/** Control and format characters, except U+200C and U+200D, which join letters and emoji. */
const CONTROLS = /[[\p{Cc}\p{Cf}\u2028\u2029]--[\u200c\u200d]]/gv;
/** Like `CONTROLS`, but without newlines and tabs. A colour sequence is a single match. */
// oxlint-disable-next-line no-control-regex -- control characters are what it looks for
const CONTROLS_IN_TEXT = /\u001b\[[\d;]*m|[[\p{Cc}\p{Cf}\u2028\u2029]--[\n\t\u200c\u200d]]/gv;

/**
 * Replaces control characters in untrusted text (names, values, server messages), so that it cannot break the line,
 * control the terminal or forge output.
 */
export function printable(text: string): string {
  return text.replaceAll(CONTROLS, "\ufffd");
}

/**
 * A template tag that makes each interpolated value {@link printable}.
 *
 * @example stdout.write(plain`${lock} is held by ${owner}\n`)
 */
export function plain(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return String.raw({ raw: parts }, ...values.map((value) => printable(String(value))));
}

/**
 * Wraps a stream to write control characters as JSON escapes, which preserves the value of JSON output. For other text
 * this is only a fallback: use {@link printable}, whose output cannot be confused with a literal escape.
 */
export function guarded(stream: CliStream, environment: Environment): CliStream {
  const colour = usesColour(stream, environment);
  return {
    write: (text) => stream.write(withoutControls(text, colour)),
    isTTY: stream.isTTY,
    ...(colour && { getColorDepth: () => 4 }),
    unguarded: stream,
  };
}

/** @param keepsColour lets colour sequences through */
export function withoutControls(text: string, keepsColour = false): string {
  return text.replaceAll(CONTROLS_IN_TEXT, (found) => {
    if (found.length > 2) return keepsColour ? found : `\\u001b${found.slice(1)}`;
    return found.split("").map(escaped).join("");
  });
}

function escaped(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Prints a message, proof or value byte for byte. Control characters are escaped only on a terminal. */
export function printExactly(context: CliContext, content: string | Uint8Array): void {
  const { stdout } = context.process;
  const exact = stdout.isTTY === true ? stdout : (stdout.unguarded ?? stdout);
  if (typeof content === "string") exact.write(content);
  else if (stdout.isTTY === true) stdout.write(new TextDecoder().decode(content));
  else context.outputBytes(content);
}

/** Formats the result of a command for `--json`. */
export function jsonText(value: unknown): string {
  return `${exactJson(value, 2)}\n`;
}

/** Like `JSON.stringify`, but keeps the numbers in a {@link RawJson} exact. */
export function exactJson(value: unknown, indent = 0): string {
  return JSON.stringify(value, exactMember, indent);
}

function exactMember(this: Readonly<Record<string, unknown>>, name: string, rounded: unknown): unknown {
  const member = this[name];
  return member instanceof RawJson ? parseExactly(member.text) : rounded;
}

/**
 * Puts JSON on one line, with the {@link RawJson} at the given places otherwise unchanged. This is safe because JSON
 * strings cannot contain literal line breaks.
 */
export function jsonLine(value: unknown, places?: JsonPlaces): string {
  return printJson(value, places).replaceAll(/[\r\n]+/g, " ");
}

const CYAN = "\u001b[36m";
const DEFAULT_COLOUR = "\u001b[39m";
const GAP = "  ";

/** Formats aligned columns with a header and a trailing newline. Fast enough for the maximum number of locks. */
export function tableText(context: CliContext, head: readonly string[], rows: readonly string[][]): string {
  const shown = rows.map((cells) => cells.map(printable));
  const widths = head.map((title) => Bun.stringWidth(title));
  for (const cells of shown) {
    cells.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, Bun.stringWidth(cell));
    });
  }
  const title = tableRow(head, widths);
  const colour = usesColour(context.process.stdout, context.environment);
  const lines = [colour ? `${CYAN}${title}${DEFAULT_COLOUR}` : title, ...shown.map((cells) => tableRow(cells, widths))];
  return `${lines.join("\n")}\n`;
}

function tableRow(cells: readonly string[], widths: readonly number[]): string {
  const padded = cells.map((cell, column) => cell + " ".repeat((widths[column] ?? 0) - Bun.stringWidth(cell)));
  return padded.join(GAP).trimEnd();
}

const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
] as const;

/** Formats a duration in at most its two largest units: `850 ms`, `12.3 s`, `5 m 20 s`, `3 h 5 m`. */
export function shortDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(Math.floor(ms / 100) / 10).toFixed(1)} s`;
  const index = UNITS.findIndex(([, size]) => ms >= size);
  const [unit, size] = UNITS[index] ?? UNITS[2];
  const [nextUnit, nextSize] = UNITS[index + 1] ?? (["s", 1_000] as const);
  return `${Math.floor(ms / size)} ${unit} ${Math.floor((ms % size) / nextSize)} ${nextUnit}`;
}

interface ProgressBar {
  readonly update: (step: string, done: number, total: number) => void;
  /** Erases the bar. */
  end(): void;
}

type ProgressUnit = "bytes" | "entries" | "examined";

/**
 * Creates a progress bar, which is shown only on a terminal.
 *
 * @param isTotalKnown if false, shows only the amount done
 */
export function progressBar(stream: CliStream, unit: ProgressUnit, isTotalKnown = true): ProgressBar {
  if (stream.isTTY !== true) return { update: () => {}, end: () => {} };
  const bar = new SingleBar({
    // The cast is safe: the library only writes text and cursor movements to the stream.
    stream: (stream.unguarded ?? stream) as unknown as NodeJS.WritableStream,
    format: isTotalKnown ? "{step} {bar} {percentage}% {amount}" : "{step} {amount}",
    hideCursor: true,
    clearOnComplete: true,
    barsize: 30,
    fps: 10,
  });
  let isRunning = false;
  return {
    update: (step, done, total) => {
      const amount = unit === "bytes" || step === "writing" ? megabytes(done) : `${done} ${unit}`;
      if (!isRunning) bar.start(total, done, { step, amount });
      isRunning = true;
      bar.setTotal(total);
      bar.update(done, { step, amount });
    },
    end: () => {
      if (isRunning) bar.stop();
      isRunning = false;
    },
  };
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}

/** Returns the command that the user types to run this program. */
export function programName(
  { selfCommand, environment }: Pick<CliContext, "selfCommand" | "environment">,
  shell = platform.shell,
): string {
  const path = selfCommand.at(-1) ?? "mufakat";
  const isInstalled = /[\\/]node_modules[\\/]/.test(path);
  const isScript = selfCommand.length > 1;
  if (isScript && !isInstalled && environment["npm_config_user_agent"]?.startsWith("bun/")) return "bun run mufakat";
  if (shell === "powershell") {
    // PowerShell would prefer npm's .ps1 scripts, which its default policy forbids and which can lose a `--`.
    // In another folder, npx would offer to install whatever package has the command's name.
    if (isInstalled) return `npx.cmd --no-install ${isScript ? "mufakat-windows" : "mufakat"}`;
    return isScript ? "npm.cmd run mufakat --" : `& '${path.replaceAll(/['\u2018-\u201b]/g, "$&$&")}'`;
  }
  if (isInstalled) return "npx mufakat";
  return isScript ? "npm run mufakat --" : shellWord(path);
}
