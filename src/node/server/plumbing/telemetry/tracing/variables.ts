import { shownName } from "../../../../../api/names.ts";

export interface OtelVariables {
  /** The usable values by name, in the form that the SDK expects. */
  readonly values: ReadonlyMap<string, string>;
  readonly warnings: readonly string[];
}

interface ValueFormat {
  /** Describes the valid values. It follows the words "must be" in a warning. */
  readonly expected: string;
  accepts(text: string): boolean;
}

const SAMPLERS = ["always_on", "always_off", "traceidratio"];
/** A longer delay would overflow a timer. */
const MAX_INTEGER = 2 ** 31 - 1;

const FORMATS: readonly (readonly [name: RegExp, format: ValueFormat])[] = [
  [/^OTEL_SDK_DISABLED$/, oneOf("true", "false")],
  [/^OTEL_TRACES_EXPORTER$/, listOf("otlp", "none", "zipkin", "jaeger", "console", "logging")],
  [/^OTEL_TRACES_SAMPLER$/, oneOf(...SAMPLERS, ...SAMPLERS.map((name) => `parentbased_${name}`))],
  [/^OTEL_TRACES_SAMPLER_ARG$/, { expected: "a number from 0 to 1", accepts: (text) => +text >= 0 && +text <= 1 }],
  [/^OTEL_EXPORTER_OTLP(_TRACES)?_PROTOCOL$/, oneOf("http/protobuf", "http/json", "grpc")],
  [/^OTEL_EXPORTER_OTLP(_TRACES)?_COMPRESSION$/, oneOf("gzip", "none")],
  [/^OTEL_(EXPORTER_OTLP(_TRACES)?_TIMEOUT|BSP_(EXPORT_TIMEOUT|MAX_(QUEUE|EXPORT_BATCH)_SIZE))$/, integerAtLeast(1)],
  [/^OTEL_(BSP_SCHEDULE_DELAY|(SPAN|ATTRIBUTE)_\w+_LIMIT)$/, integerAtLeast(0)],
];

/** Reads the OTEL_* variables as OpenTelemetry specifies: a word may have any case, and a bad value counts as unset. */
export function readOtelVariables(environment: Readonly<Record<string, string | undefined>>): OtelVariables {
  const values = new Map<string, string>();
  const warnings: string[] = [];
  for (const [key, given = ""] of Object.entries(environment)) {
    // An environment file may leave a byte order mark in the name, and quotes or a carriage return in the value.
    const name = key.trim();
    const text = given.trim().replace(/^(["'])\s*(.*?)\s*\1$/s, "$2");
    if (!name.startsWith("OTEL_") || text === "") continue;
    const format = FORMATS.find(([pattern]) => pattern.test(name))?.[1];
    if (format === undefined) values.set(name, text);
    else if (format.accepts(text.toLowerCase())) values.set(name, text.toLowerCase());
    else warnings.push(`${name} is ignored: it must be ${format.expected}, not ${shownName(text)}.`);
  }
  return { values, warnings };
}

/**
 * Replaces the OTEL_* variables in `process.env` with their checked values. The SDK reads them from there, but it
 * understands only lower case and accepts any number.
 */
export function tidyOtelVariables(): void {
  const { values } = readOtelVariables(process.env);
  for (const name of Object.keys(process.env)) if (name.startsWith("OTEL_")) delete process.env[name];
  for (const [name, text] of values) process.env[name] = text;
}

function oneOf(...words: string[]): ValueFormat {
  return { expected: `one of ${words.join(", ")}`, accepts: (text) => words.includes(text) };
}

function listOf(...words: string[]): ValueFormat {
  return { ...oneOf(...words), accepts: (text) => text.split(",").every((word) => words.includes(word.trim())) };
}

function integerAtLeast(least: number): ValueFormat {
  return {
    expected: `a whole number from ${least} to ${MAX_INTEGER}`,
    accepts: (text) => Number.isInteger(+text) && +text >= least && +text <= MAX_INTEGER,
  };
}
