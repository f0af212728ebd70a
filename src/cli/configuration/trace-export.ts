import { StartError } from "../../kernel/start-error.ts";
import type { Environment } from "../context.ts";
import { findVariable, type Setting } from "./settings.ts";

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
  const find = (name: string): Setting | undefined => findVariable(environment, `OTEL_${name}`);
  const off = (why: string): TraceExport => ({ notices: [`Tracing is off: ${why}`] });
  if (own !== undefined && !isHttp(own)) throw new StartError(notHttp(own));
  const exporters = find("TRACES_EXPORTER")?.text.toLowerCase() ?? "otlp";
  if (find("SDK_DISABLED")?.text.toLowerCase() === "true" || !exporters.includes("otlp")) return { notices: [] };
  if (own !== undefined) return { url: withTracesPath(own), notices: [] };
  const exact = find("EXPORTER_OTLP_TRACES_ENDPOINT");
  const endpoint = exact ?? find("EXPORTER_OTLP_ENDPOINT");
  if (endpoint === undefined) return { notices: [] };
  const protocol = find("EXPORTER_OTLP_TRACES_PROTOCOL") ?? find("EXPORTER_OTLP_PROTOCOL");
  if (protocol !== undefined && protocol.text !== "http/protobuf")
    return off(`${protocol.source} must be http/protobuf.`);
  if (!isHttp(endpoint)) return off(notHttp(endpoint));
  return { url: exact?.text ?? withTracesPath(endpoint), notices: [] };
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
