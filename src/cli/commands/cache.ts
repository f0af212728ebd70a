/** The `cache` commands. */
import { buildCommand, buildRouteMap } from "@stricli/core";
import { isJsonType } from "../../api/cache/content.ts";
import { deleteEntry, writeContent } from "../../api/cache/entries.ts";
import type { Caller } from "../../client/caller.ts";
import type { Output } from "../../client/operations.ts";
import { callNode, type NodeTarget } from "../../server/outgoing/node-client.ts";
import { firstNode } from "../support/choose-node.ts";
import { CliError, type CliErrorCode, errorText } from "../support/cli-error.ts";
import { ask, clusterClient, memberTarget } from "../support/cluster-client.ts";
import type { CliContext } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import {
  type ClientFlags,
  clusterFlags,
  fieldFlag,
  jsonFlag,
  numberFlag,
  secondsBetween,
  textFlag,
} from "../support/flags.ts";
import { help } from "../support/help.ts";
import { jsonOf, readAll } from "../support/input.ts";
import { jsonLine, jsonText, plain, printExactly, tableText } from "../support/output.ts";
import { validKey } from "../support/names.ts";
import { pause } from "../support/pause.ts";
import { clusterTarget } from "../support/target.ts";

const keyParameter = { parse: String, brief: "Cache key", placeholder: "KEY" } as const;

const getCommand = buildCommand<ClientFlags, [string], CliContext>({
  docs: help({
    brief: "Print a value",
    details: [
      "JSON is printed as written, on one line, and other content byte for byte. --json adds the version, the " +
        "source and the cache line's state.",
    ],
    exitCodes: "0 printed, 1 the value is absent or lost, 69 cluster or cache backend unavailable",
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [keyParameter] },
    flags: { ...clusterFlags, json: jsonFlag },
  },
  async func({ json, ...flags }, key) {
    validKey(key);
    const found = await readValue(clusterClient(clusterTarget(flags, this.environment)), key);
    if (found instanceof CliError) throw found;
    printValue(this, found, json);
  },
});

interface SetFlags extends ClientFlags {
  readonly ttl?: number;
  readonly ifVersion?: string;
  readonly type?: string;
}

const JSON_TYPE = "application/json";

const setCommand = buildCommand<SetFlags, [string, string?], CliContext>({
  docs: help({
    brief: "Write a value and print its version",
    details: [
      "The value must be JSON unless --type is given, and is stored byte for byte. After the write, no node " +
        "returns an older value. A write with an unknown outcome is not retried.",
    ],
    exitCodes: "0 written, 1 refused, 65 invalid JSON, 69 cluster unavailable or outcome unknown",
  }),
  parameters: {
    positional: {
      kind: "tuple",
      parameters: [
        keyParameter,
        { parse: String, brief: "The value (default: standard input)", placeholder: "VALUE", optional: true },
      ],
    },
    flags: {
      ttl: numberFlag(writeContent.input, "ttl", "Time to live in seconds", "SECONDS"),
      ifVersion: fieldFlag(
        writeContent.input,
        "if_version",
        'Write only if the value has this version; "none": only if the key is absent',
        "VERSION",
      ),
      type: textFlag("Content type of a non-JSON value, such as text/plain", "TYPE"),
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func({ ttl, ifVersion, type = JSON_TYPE, json, ...flags }, key, value) {
    validKey(key);
    const given = value === undefined ? await readAll(this.input(), "the value") : new TextEncoder().encode(value);
    const remedy = "Other content needs --type, such as --type text/plain.";
    const body = isJsonType(type) ? jsonOf(given, "the value", { remedy }).text : given;
    const content = { type, base64: Buffer.from(body).toString("base64") };
    const client = clusterClient(clusterTarget(flags, this.environment));
    const written = await ask(client, "cache.writeContent", { key, content, ttl, if_version: ifVersion });
    this.process.stdout.write(json ? jsonText(written) : `${written.version}\n`);
  },
});

interface DelFlags extends ClientFlags {
  readonly ifVersion?: string;
}

const delCommand = buildCommand<DelFlags, [string], CliContext>({
  docs: help({
    brief: "Delete a value on all nodes",
    details: ["With a read-only origin, the next read fetches the value again."],
    exitCodes: "0 deleted or already absent, 1 refused, 69 cluster unavailable or outcome unknown",
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [keyParameter] },
    flags: {
      ifVersion: fieldFlag(deleteEntry.input, "if_version", "Delete only if the value has this version", "VERSION"),
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func({ ifVersion, json, ...flags }, key) {
    validKey(key);
    const client = clusterClient(clusterTarget(flags, this.environment));
    const deleted = await ask(client, "cache.delete", { key, if_version: ifVersion });
    const text = deleted.status === "deleted" ? plain`deleted ${key}\n` : plain`there was no value for ${key}\n`;
    this.process.stdout.write(json ? jsonText(deleted) : text);
  },
});

interface WatchFlags extends ClientFlags {
  readonly interval: number;
}

const watchCommand = buildCommand<WatchFlags, [string], CliContext>({
  docs: help({
    brief: "Print a value whenever it changes",
    details: [
      "Polls until SIGINT or SIGTERM, so it can miss intermediate values. A missing value is reported on " +
        'standard error. The output format is that of "mufakat cache get".',
    ],
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [keyParameter] },
    flags: {
      interval: {
        kind: "parsed",
        parse: secondsBetween("--interval", 0.01, 3600),
        default: "0.2",
        brief: "Polling interval in seconds",
        placeholder: "SECONDS",
      },
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func(flags, key) {
    validKey(key);
    const stop = new AbortController();
    const end = this.signals.subscribe(() => stop.abort());
    try {
      await watch(this, flags, key, stop.signal);
    } catch (error) {
      if (!stop.signal.aborted) throw error;
    } finally {
      end();
    }
  },
});

async function watch(context: CliContext, flags: WatchFlags, key: string, signal: AbortSignal): Promise<void> {
  const client = clusterClient(clusterTarget(flags, context.environment));
  const { stderr } = context.process;
  let shown: string | undefined;
  while (!signal.aborted) {
    const found = await readValue(client, key, signal);
    const now = found instanceof CliError ? found.code : found.version;
    if (now !== shown) {
      if (found instanceof CliError) stderr.write(`${errorText(found, flags.json)}\n`);
      else printValue(context, found, flags.json);
      // Stop once the reader has closed the pipe.
      if (!(await context.outputTaken(signal))) return;
      shown = now;
    }
    await pause(flags.interval, signal);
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
 * Reads a key, or returns the error that explains why it has no value. Uses a batch of one because a batch reply is
 * JSON for every content type.
 */
async function readValue(client: Caller, key: string, signal?: AbortSignal): Promise<ReadValue | CliError> {
  const output = await ask(client, "cache.batch", { operations: [{ op: "get", key }] }, { signal, repeatable: true });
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
function printValue(context: CliContext, { value, line }: ReadValue, asJson: boolean): void {
  printExactly(context, asJson ? `${line}\n` : typeof value === "string" ? `${value}\n` : value);
}

type Statistics = Output<"cache.statistics">;

const TIMEOUT_MS = 2_000;

const statsCommand = buildCommand<ClientFlags, [], CliContext>({
  docs: help({
    brief: "Show each node's cache statistics",
    details: ["Counters reset when a node restarts. M, E and S count modified, exclusive and shared lines."],
  }),
  parameters: { flags: { ...clusterFlags, json: jsonFlag } },
  async func(flags) {
    const { node: first, status: cluster } = await firstNode(clusterTarget(flags, this.environment));
    const asked = cluster.members.map(async (member) => {
      const at = memberTarget(first, cluster, member);
      const statistics = at === undefined ? undefined : await statisticsOf(at);
      // A guessed address may belong to a different node.
      return { node: member.node_id, statistics: statistics?.node === member.node_id ? statistics : undefined };
    });
    const nodes = await Promise.all(asked);
    if (flags.json) {
      const shown = nodes.map(({ node, statistics }) => statistics ?? { node, reachable: false });
      return this.process.stdout.write(jsonText({ nodes: shown }));
    }
    const head = ["node", "entries", "MiB", "M", "E", "S", "hits", "misses", "hit ratio", "invalidated", "evicted"];
    const rows = nodes.map(({ node, statistics }) => [node, ...(statistics ? cells(statistics) : ["unreachable"])]);
    this.process.stdout.write(tableText(this, head, rows));
  },
});

function statisticsOf(node: NodeTarget): Promise<Statistics | undefined> {
  return callNode(node, "cache.statistics", {}, { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
}

function cells({ entries, bytes, states, hits, misses, invalidations, evictions, has_lease }: Statistics): string[] {
  const reads = hits + misses;
  return [
    String(entries),
    (bytes / 2 ** 20).toFixed(1),
    ...[states.M, states.E, states.S, hits, misses].map(String),
    reads === 0 ? "" : `${((100 * hits) / reads).toFixed(1)} %`,
    String(invalidations),
    has_lease ? String(evictions) : `${evictions}  (no lease: every read asks another node)`,
  ];
}

export const cacheRoutes = buildRouteMap({
  routes: { get: getCommand, set: setCommand, del: delCommand, watch: watchCommand, stats: statsCommand },
  docs: { brief: "Read, write and watch cached values" },
});
