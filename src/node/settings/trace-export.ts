import { StartError } from "../../core/kernel/start-error.ts";
import { readOtelVariables } from "../server/plumbing/telemetry/tracing/variables.ts";
import type { Environment, Setting } from "./settings.ts";

export interface TraceExport {
  /** Undefined if the node exports no spans. */
  readonly url?: string;
  readonly notices: readonly string[];
}

/**
 * Finds the collector: `--otlp-endpoint`, then the standard variables. Platforms inject those into every process, so an
 * unusable variable only turns tracing off. No message quotes a URL, which may hold a key.
 *
 * @throws {StartError} if the node's own setting is invalid
 */
export function readTraceExport(setting: Setting | undefined, environment: Environment): TraceExport {
  const own = setting?.text === "" ? undefined : setting;
  if (own !== undefined && !isHttp(own)) throw new StartError(notHttp(own));
  const { values, warnings } = readOtelVariables(environment);
  const find = (name: string): Setting | undefined => {
    const text = values.get(`OTEL_${name}`);
    return text === undefined ? undefined : { text, source: `OTEL_${name}` };
  };
  const off = (why: string): TraceExport => ({ notices: [...warnings, `Tracing is off: ${why}`] });
  const exact = own === undefined ? find("EXPORTER_OTLP_TRACES_ENDPOINT") : undefined;
  const endpoint = own ?? exact ?? find("EXPORTER_OTLP_ENDPOINT");
  const exporters = find("TRACES_EXPORTER")?.text ?? "otlp";
  if (endpoint === undefined || find("SDK_DISABLED")?.text === "true" || exporters === "none") return { notices: [] };
  if (!exporters.includes("otlp")) return off("OTEL_TRACES_EXPORTER must be otlp.");
  const protocol = find("EXPORTER_OTLP_TRACES_PROTOCOL") ?? find("EXPORTER_OTLP_PROTOCOL");
  const notices = [...warnings];
  if (protocol !== undefined && protocol.text !== "http/protobuf") {
    if (own === undefined) return off(`${protocol.source} must be http/protobuf.`);
    notices.push(`${protocol.source} is ignored: the collector at ${own.source} must accept http/protobuf.`);
  }
  if (!isHttp(endpoint)) return off(notHttp(endpoint));
  if (find("TRACES_SAMPLER_ARG") && !find("TRACES_SAMPLER")?.text.endsWith("traceidratio"))
    notices.push("OTEL_TRACES_SAMPLER_ARG is ignored: remove it, or set OTEL_TRACES_SAMPLER=parentbased_traceidratio.");
  return { url: exact?.text ?? withTracesPath(endpoint), notices };
}

function isHttp({ text }: Setting): boolean {
  return /^https?:\/\//i.test(text) && URL.canParse(text);
}

function notHttp({ source }: Setting): string {
  return `${source} must be the URL of a collector, such as http://127.0.0.1:4318.`;
}

function withTracesPath({ text }: Setting): string {
  const url = new URL(text);
  url.pathname = url.pathname.replace(/(\/v1\/traces)?\/?$/, "/v1/traces");
  return url.href;
}
