import { expect, test } from "bun:test";
import { join } from "node:path";
import { readTraceExport } from "../../../../src/node/settings/trace-export.ts";
import { parseTraceparent } from "../../../../src/node/server/plumbing/telemetry/tracing/trace.ts";
import { ask } from "../../../support/http/app.ts";
import { ScriptedControlGroup } from "../../../support/engine/scripted-control-group.ts";

const [traceId, spanId] = ["ab".repeat(16), "cd".repeat(8)];
const valid = `00-${traceId}-${spanId}-01`;

test("only a valid traceparent is read", () => {
  for (const text of [valid, `07${valid.slice(2)}-more`])
    expect(parseTraceparent(text)).toEqual({ traceId, spanId, traceFlags: 1 });
  const zeros = [valid.replaceAll("ab", "00"), valid.replaceAll("cd", "00")];
  for (const value of [
    ...zeros,
    "",
    7,
    [valid],
    valid.toUpperCase(),
    `ff${valid.slice(2)}`,
    `${valid}-more`,
    `${valid}\n`,
    `${valid}, ${valid}`,
  ]) {
    expect(parseTraceparent(value)).toBeUndefined();
  }
});

test.each(["/lock/x?ttl=0", "/nothing"])("the error of %s has the trace id without a collector", async (path) => {
  const errorWith = async (traceparent: string) =>
    (await ask(new ScriptedControlGroup(), "POST", path, { headers: { traceparent } })).body.error;
  expect(await errorWith(valid)).toHaveProperty("trace_id", traceId);
  expect(await errorWith("<b>")).not.toHaveProperty("trace_id");
});

test("the setting precedes the standard variables, which never stop a node", () => {
  const base = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://base/otlp/" };
  const own = { text: "http://own/v1/traces", source: "--otlp-endpoint" };
  const read = (more: Record<string, string>) => readTraceExport(undefined, { ...base, ...more });
  expect(readTraceExport(undefined, {})).toEqual({ notices: [] });
  expect(readTraceExport(own, base).url).toBe(own.text);
  expect(() => readTraceExport({ ...own, text: "own:4318" }, {})).toThrow("--otlp-endpoint must be the URL");
  expect(read({}).url).toBe("http://base/otlp/v1/traces");
  expect(read({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "http://exact/x" }).url).toBe("http://exact/x");
  expect(read({ OTEL_SDK_DISABLED: "TRUE" })).toEqual({ notices: [] });
  expect(read({ OTEL_TRACES_EXPORTER: "none" })).toEqual({ notices: [] });
  for (const name of ["OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_ENDPOINT"]) {
    expect(read({ [name]: "grpc" })).toEqual({ notices: [expect.stringContaining(`${name} must be`)] });
  }
});

const withCollector = (variables: Record<string, string>) =>
  readTraceExport(undefined, {
    OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector",
    OTEL_TRACES_SAMPLER: "traceidratio",
    ...variables,
  });

test.each([
  ["OTEL_EXPORTER_OTLP_PROTOCOL", "HTTP/PROTOBUF", "http"],
  ["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", '"Http/Protobuf"\r', "http\nprotobuf"],
  ["OTEL_TRACES_EXPORTER", "Zipkin, OTLP", "otlp-http"],
  ["OTEL_SDK_DISABLED", "False", "1"],
  ["OTEL_TRACES_SAMPLER", "ALWAYS_OFF", "never"],
  ["OTEL_TRACES_SAMPLER_ARG", "0.25", "25%"],
  ["OTEL_EXPORTER_OTLP_COMPRESSION", "GZIP", "zstd"],
  ["OTEL_BSP_SCHEDULE_DELAY", "0", "5s"],
  ["OTEL_BSP_MAX_QUEUE_SIZE", "10", "-1"],
])("%s takes %j, and warns of %j", (name, good, bad) => {
  const url = "http://collector/v1/traces";
  expect(withCollector({ [name]: good })).toEqual({ url, notices: [] });
  expect(withCollector({ [name]: bad })).toEqual({ url, notices: [expect.stringContaining(`${name} is ignored`)] });
  expect(readTraceExport(undefined, { [name]: bad })).toEqual({ notices: [] });
});

test.each([
  ["src/testing/index.ts", []],
  ["deploy/edge/main.ts", []],
  ["src/node/server/assembly/node.ts", ["dynamic-import"]],
])("%s does not load OpenTelemetry by itself", async (entry, kinds) => {
  const entrypoints = [join(import.meta.dir, "../../../..", entry)];
  const { metafile } = await Bun.build({ entrypoints, target: "bun", packages: "external", metafile: true });
  const others = Object.entries(metafile!.inputs).filter(([path]) => !path.endsWith("otlp-tracer.ts"));
  const imports = others
    .flatMap(([, input]) => input.imports)
    .filter(({ path }) => /opentelemetry|otlp-tracer/.test(path));
  expect<readonly string[]>(imports.map(({ kind }) => kind)).toEqual(kinds);
});
