import { pino } from "pino";
import type { Logger } from "../../../core/kernel/logger.ts";
import type { LogFormat, LogLevel } from "../../../node/settings/definitions.ts";

export interface AdjustableLogger extends Logger {
  /** @param format undefined for the default */
  adjust(level: LogLevel, format: LogFormat | undefined): void;
}

/**
 * Creates the node's logger. It uses no pino transport, because those need worker files that the executable lacks.
 *
 * @param write receives one line, including its newline
 */
export function createLogger(options: {
  readonly format: LogFormat | undefined;
  readonly defaultFormat: LogFormat;
  readonly level: LogLevel;
  readonly nodeId: string;
  readonly write: (line: string) => void;
}): AdjustableLogger {
  let { format } = options;
  const write = (line: string): void =>
    options.write((format ?? options.defaultFormat) === "json" ? line : textLine(line));
  const logger = pino(
    {
      level: options.level,
      base: { node: options.nodeId },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }), log: withoutOwnKeys },
    },
    { write },
  );
  return Object.assign(logger, {
    adjust(level: LogLevel, chosen: LogFormat | undefined): void {
      logger.level = level;
      format = chosen;
    },
  });
}

/** The keys that the logger writes in every line. */
const OWN_KEYS: ReadonlySet<string> = new Set(["level", "time", "node", "msg"]);

/** Renames fields that would repeat a key, such as `node` to `field_node`. pino itself would write both. */
function withoutOwnKeys(fields: Record<string, unknown>): Record<string, unknown> {
  const freeName = (name: string): string => (Object.hasOwn(fields, name) ? freeName(`field_${name}`) : name);
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [OWN_KEYS.has(name) ? freeName(name) : name, value]),
  );
}

/** Formats a JSON log line as text: `05:37:01.022 info  became leader  term=3`. */
function textLine(line: string): string {
  const { time, level, node: _node, msg, ...fields } = JSON.parse(line) as Record<string, unknown>;
  const clock = typeof time === "string" ? time.slice(11, 23) : "";
  const rest = Object.entries(fields).map(([name, value]) => `${name}=${fieldText(value)}`);
  return `${[clock, String(level).padEnd(5), typeof msg === "string" ? msg : "", ...rest].join(" ")}\n`;
}

function fieldText(value: unknown): string {
  if (typeof value === "string") return /^[\w.:@/+-]+$/.test(value) ? value : JSON.stringify(value);
  return JSON.stringify(value);
}
