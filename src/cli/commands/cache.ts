/** The `cache` commands. */
import { buildRouteMap } from "@stricli/core";
import { isJsonType } from "../../api/cache/content.ts";
import { deleteEntry, writeContent } from "../../api/cache/entries.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Output } from "../../library/client/operations.ts";
import { callNode, type NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import { CliError, type CliErrorCode, errorText } from "../support/cli-error.ts";
import { untilStopped } from "../support/cluster/listening.ts";
import { surveyCluster } from "../support/cluster/survey.ts";
import { exitCode } from "../support/exit-code.ts";
import { defaultedFlag, fieldFlag, numberFlag, secondsBetween, textFlag } from "../support/definition/flags.ts";
import { jsonOf, readAll } from "../support/streams/input.ts";
import { jsonLine, plain, printExactly, shortDuration, tableText } from "../support/streams/output.ts";
import { validKey } from "../support/definition/names.ts";
import { pause } from "../support/pause.ts";
import type { CliContext } from "../context.ts";
import { clientCommand, type ClientContext } from "../support/definition/client-command.ts";
import type { CommandContext } from "../support/definition/command.ts";

const keyParameter = { brief: "Cache key", placeholder: "KEY" } as const;

const getCommand = clientCommand({
  brief: "Print a value",
  details: [
    "JSON is printed as written, on one line, and other content byte for byte. --json adds the version, the " +
      "source and the cache line's state.",
  ],
  exitCodes: "0 printed, 1 the value is absent or lost, 69 cluster or cache backend unavailable",
  args: [keyParameter],
  async run(context, key) {
    validKey(key);
    const found = await readValue(context, key);
    if (found instanceof CliError) throw found;
    printValue(context, found);
  },
});

const JSON_TYPE = "application/json";

const setCommand = clientCommand({
  brief: "Write a value and print its version",
  details: [
    "The value must be JSON unless --type is given, and is stored byte for byte. After the write, no node " +
      "returns an older value. A write with an unknown outcome is not retried.",
  ],
  exitCodes: "0 written, 1 refused, 65 invalid JSON, 69 cluster unavailable or outcome unknown",
  args: [keyParameter, { brief: "The value (default: standard input)", placeholder: "VALUE", optional: true }],
  flags: {
    ttl: numberFlag(writeContent, "ttl", "Time to live in seconds", "SECONDS"),
    ifVersion: fieldFlag(
      writeContent,
      "if_version",
      'Compare-and-set: write only if the value has this version; "none": only if the key is absent',
      "VERSION",
    ),
    type: textFlag("Content type of a non-JSON value, such as text/plain", "TYPE"),
  },
  async run(context, key, value) {
    const { ttl, ifVersion, type = JSON_TYPE } = context.flags;
    validKey(key);
    const given = value === undefined ? await readAll(context.input(), "the value") : new TextEncoder().encode(value);
    const remedy = "Other content needs --type, such as --type text/plain.";
    const body = isJsonType(type) ? jsonOf(given, "the value", { remedy }).text : given;
    const content = { type, base64: Buffer.from(body).toString("base64") };
    const written = await context.call("cache.writeContent", { key, content, ttl, if_version: ifVersion });
    context.print(written, `${written.version}\n`);
  },
});

const delCommand = clientCommand({
  brief: "Delete a value on all nodes",
  details: ["With a read-only origin, the next read fetches the value again."],
  exitCodes: "0 deleted or already absent, 1 refused, 69 cluster unavailable or outcome unknown",
  args: [keyParameter],
  flags: {
    ifVersion: fieldFlag(deleteEntry, "if_version", "Delete only if the value has this version", "VERSION"),
  },
  async run(context, key) {
    const { ifVersion } = context.flags;
    validKey(key);
    const deleted = await context.call("cache.delete", { key, if_version: ifVersion });
    const text = deleted.status === "deleted" ? plain`deleted ${key}\n` : plain`there was no value for ${key}\n`;
    context.print(deleted, text);
  },
});

const watchCommand = clientCommand({
  brief: "Print a value whenever it changes",
  details: [
    "Polls until SIGINT or SIGTERM, so it can miss intermediate values. A missing value is reported on " +
      'standard error. The output format is that of "mufakat cache get".',
  ],
  args: [keyParameter],
  flags: {
    interval: defaultedFlag("Polling interval in seconds", "SECONDS", secondsBetween("--interval", 0.01, 3600), "0.2"),
  },
  async run(context, key) {
    validKey(key);
    await untilStopped(context, (signal) => watch(context, key, signal));
  },
});

async function watch(
  context: ClientContext<{ readonly interval: number }>,
  key: string,
  signal: AbortSignal,
): Promise<void> {
  const { stderr } = context.process;
  let shown: string | undefined;
  while (!signal.aborted) {
    const found = await readValue(context, key, signal);
    const now = found instanceof CliError ? found.code : found.version;
    if (now !== shown) {
      if (found instanceof CliError) stderr.write(`${errorText(found, context.json)}\n`);
      else printValue(context, found);
      // Stop once the reader has closed the pipe.
      if (!(await context.outputTaken(signal))) return;
      shown = now;
    }
    await pause(context.flags.interval, signal);
  }
}

interface ReadValue {
  readonly version: string;
  /** The JSON text as written, on one line, or the raw bytes of other content. */
  readonly value: string | Uint8Array;
  /** The node's whole result, on one line. */
  readonly line: string;
}

/**
 * Reads a key, or returns the error that explains why it has no value. Sends a batch with a single read, because a
 * batch reply is JSON for every content type.
 */
async function readValue(context: ClientContext, key: string, signal?: AbortSignal): Promise<ReadValue | CliError> {
  const output = await context.call("cache.batch", { operations: [{ op: "get", key }] }, { signal, repeatable: true });
  const [result] = output.results;
  if (result?.status === "failed") {
    const { code, message, details } = result.error;
    // Scripts must be able to tell an outage from a miss.
    const isMiss = code === "absent" || code === "lost";
    return new CliError(code as CliErrorCode, message, {
      details,
      exitCode: isMiss ? exitCode.failure : exitCode.unavailable,
    });
  }
  if (result?.status !== "found")
    throw new CliError("unreachable", "the server answered, but is not a compatible mufakat node.");
  const { version, data, content } = result;
  const value = data === undefined ? Buffer.from(content?.base64 ?? "", "base64") : jsonLine(data);
  return { version, value, line: jsonLine(result, { data: true }) };
}

/** Prints JSON with a trailing newline, and other content unchanged. */
function printValue(context: CommandContext, { value, line }: ReadValue): void {
  printExactly(context, context.json ? `${line}\n` : typeof value === "string" ? `${value}\n` : value);
}

/** `near_cache` is undefined if that query has failed. */
type Statistics = Output<"cache.statistics"> & { readonly near_cache: Output<"cache.loans"> | undefined };

const TIMEOUT_MS = 2_000;

const statsCommand = clientCommand({
  brief: "Show each node's cache statistics",
  details: [
    "Counters reset when a node restarts. M, E and S count modified, exclusive and shared lines.",
    "Near hits are reads that clients serve from their near caches, and the hit ratio includes them. Clients whose near caches " +
      "have delayed a write are named below the table.",
  ],
  async run(context) {
    const { members, answering } = await surveyCluster(context.target());
    const queries = members.map(async ({ member }) => {
      const at = answering.find(({ status }) => status.node_id === member.node_id)?.node;
      const onFailure = (error: unknown): undefined => {
        context.warn(`${member.node_id} gave no statistics: ${messageOf(error)}`);
      };
      const statistics = at === undefined ? undefined : await fetchStatistics(at).catch(onFailure);
      // Behind a load balancer, the reply may come from another node. It is then discarded.
      return { node: member.node_id, statistics: statistics?.node === member.node_id ? statistics : undefined };
    });
    const nodes = await Promise.all(queries);
    const shown = nodes.map(({ node, statistics }) => statistics ?? { node, reachable: false });
    const head = [
      "node",
      "entries",
      "MiB",
      "M",
      "E",
      "S",
      "hits",
      "misses",
      "near hits",
      "hit ratio",
      "invalidated",
      "evicted",
    ];
    const rows = () =>
      nodes.map(({ node, statistics }) => [node, ...(statistics ? statisticsCells(statistics) : ["unreachable"])]);
    context.print(
      { nodes: shown },
      () =>
        tableText(context, head, rows()) +
        slowClientsText(
          context,
          nodes.flatMap(({ statistics }) => statistics ?? []),
        ),
    );
  },
});

async function fetchStatistics(node: NodeTarget): Promise<Statistics> {
  const [own, near] = await Promise.all([
    callNode(node, "cache.statistics", {}, { timeoutMs: TIMEOUT_MS }),
    callNode(node, "cache.loans", {}, { timeoutMs: TIMEOUT_MS }).catch(() => undefined),
  ]);
  return { ...own, near_cache: near };
}

function slowClientsText(context: CliContext, nodes: readonly Statistics[]): string {
  const rows = nodes.flatMap(({ node, near_cache: near }) =>
    (near?.slow_clients ?? []).map((slow) => [
      slow.client,
      node,
      String(slow.times),
      `${shortDuration(slow.age_ms)} ago`,
    ]),
  );
  return rows.length === 0 ? "" : `\n${tableText(context, ["slow client", "on", "times", "last"], rows)}`;
}

function statisticsCells(statistics: Statistics): string[] {
  const { entries, bytes, states, hits, misses, invalidations, evictions, has_lease, near_cache: near } = statistics;
  const allHits = hits + (near?.hits ?? 0);
  const reads = allHits + misses;
  return [
    String(entries),
    (bytes / 2 ** 20).toFixed(1),
    ...[states.M, states.E, states.S, hits, misses, near?.hits ?? ""].map(String),
    reads === 0 ? "" : `${((100 * allHits) / reads).toFixed(1)} %`,
    String(invalidations),
    has_lease ? String(evictions) : `${evictions}  (no lease: every read asks another node)`,
  ];
}

export const cacheRoutes = buildRouteMap({
  routes: { get: getCommand, set: setCommand, del: delCommand, watch: watchCommand, stats: statsCommand },
  docs: { brief: "Read, write and watch cached values" },
});
