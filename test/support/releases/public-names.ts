/**
 * The names that programs and stored data depend on. Some derive from identifiers, such as the flag `--await-founders`
 * from the setting `awaitFounders`, so an innocent rename can break them. Run this file after a release to pin its
 * new names. It never drops one.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Command, RouteMap } from "@stricli/core";
import { documentedLimits } from "../../../deploy/build/docs/limits.ts";
import { allEntries, sourceOf } from "../../../deploy/build/npm/entries.ts";
import { errorCodes } from "../../../src/api/errors.ts";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { exitCode } from "../../../src/cli/support/exit-code.ts";
import { clusterSettings, nodeSettings } from "../../../src/node/settings/definitions.ts";
import { kebabCase, variableName } from "../../../src/node/settings/setting.ts";
import { codeOnly, projectFiles, projectRoot, type SourceFile, sourceFiles } from "../source-files.ts";

const commands = await loadCommands();

/** Each key names a place, such as a route or a command. Its value lists the names there, separated by spaces. */
type Names = Record<string, string>;
type Place = readonly [place: string, names: Iterable<string>];

const sources = sourceFiles("src", "routes");
const PINNED = join(projectRoot, "test/recorded/names.json");
const read = (path: string): string => readFileSync(join(projectRoot, path), "utf8");

/** The fields and the fixed values of a JSON schema, at any depth. A new route can turn a part of another into a shared schema. */
function* namesInSchema(schema: unknown, shared: Record<string, unknown>): Generator<string> {
  if (typeof schema !== "object" || schema === null) return;
  for (const [keyword, value] of Object.entries(schema)) {
    if (keyword === "example" || keyword === "examples") continue;
    if (keyword === "properties" || keyword === "headers") yield* Object.keys(value);
    if (keyword === "parameters") yield* value.flatMap((parameter: { name?: string }) => parameter.name ?? []);
    if (keyword === "enum" || keyword === "const")
      yield* [value].flat().map((fixed) => `=${String(fixed).replaceAll(" ", "_")}`);
    yield* namesInSchema(keyword === "$ref" ? shared[String(value).split("/").at(-1)!] : value, shared);
  }
}

/** Other tests keep this document, and the page of metrics, equal to what a node serves. */
function* apiNames(): Generator<Place> {
  const { paths, components } = JSON.parse(read("docs/openapi.json"));
  for (const [path, methods] of Object.entries<Record<string, { operationId: string }>>(paths)) {
    for (const [method, route] of Object.entries(methods)) {
      yield [`route ${method.toUpperCase()} ${path}`, [route.operationId, ...namesInSchema(route, components.schemas)]];
    }
  }
  for (const [name, schema] of Object.entries(components.schemas))
    yield [`schema ${name}`, namesInSchema(schema, components.schemas)];
  yield ["error codes", Object.entries(errorCodes).map(([code, { status }]) => `${code}=${status}`)];
}

function* metricNames(): Generator<Place> {
  for (const [, name, type = "", labels = ""] of read("docs/reference/metrics.md").matchAll(
    /^\| `(\w+)` \| (\w+) \|([^|]*)\|/gm,
  )) {
    yield [`metric ${name}`, [`=${type}`, ...(labels.match(/\w+/g) ?? [])]];
  }
}

function* commandNames(target: Command<CliContext> | RouteMap<CliContext>, path: string): Generator<Place> {
  if ("getAllEntries" in target) {
    for (const entry of target.getAllEntries()) yield* commandNames(entry.target, `${path} ${entry.name.original}`);
  } else {
    yield [`command ${path}`, Object.keys(target.parameters.flags ?? {}).map((flag) => `--${kebabCase(flag)}`)];
  }
}

/** The public methods, fields and options of an exported class or interface, with those that it inherits. */
function membersOf(name: string, files: readonly SourceFile[]): string[] {
  const declaration = new RegExp(
    `^(?:export )?(?:abstract )?(?:class|interface) ${name}\\b([^{]*)\\{(?:}|([^]*?)^})`,
    "m",
  );
  const [, heritage = "", body = ""] = files.map(({ text }) => declaration.exec(text)).find(Boolean) ?? [];
  const own = codeOnly(body).matchAll(/^ {2}(?:(?:readonly|static|async|get) )*\*?(\w+)\??(?:[(<:]| =)/gm);
  const parents = heritage.replaceAll(/<[^]*?>+/g, "").match(/(?<=(?:extends|,)\s+)\w+/g) ?? [];
  return [
    ...Array.from(own, ([, member = ""]) => member),
    ...parents.flatMap((parent) => (parent === name ? [] : membersOf(parent, files))),
  ];
}

/** The names that only occur as text: variables, the limits in refusals, alerts, and the commands' JSON output. */
function* spelledNames(): Generator<Place> {
  const text = sources.map((file) => file.text).join("\n");
  yield ["variables in the source", text.match(/(?<=")MUFAKAT_[A-Z_]+(?=")|\bMUFAKAT_[A-Z_]+(?=:)/g) ?? []];
  const unlisted = ["tokenRate", "memoryBudget", "queueMaxMessages", "queueMaxBytes", "topicMaxBytes"];
  yield ["other limits in refusals", unlisted.filter((limit) => text.includes(`"${limit}"`))];
  yield ["alerts", read("deploy/monitoring/alerts.yaml").match(/(?<=alert: )\w+/g) ?? []];
  for (const section of read("docs/reference/commands.md").split(/^## /m)) {
    const [, fields] = /JSON output: `([^`]*)`/.exec(section) ?? [];
    if (fields !== undefined) yield [`JSON of ${section.split("\n")[0]}`, fields.match(/\w+/g) ?? []];
  }
}

function* libraryNames(): Generator<Place> {
  for (const { subpath, module } of allEntries) {
    const text = read(`src/${sourceOf(module)}.ts`);
    const declared = text.matchAll(/^export (?:async )?(?:class|const|function|interface|type) (\w+)/gm);
    const listed = [...text.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(([, list = ""]) =>
      Array.from(list.matchAll(/(\w+)\s*(?:,|$)/g)),
    );
    const exported = [...declared, ...listed].map(([, name = ""]) => name);
    yield [`entry point ${subpath}`, exported];
    const folder = sources.filter(({ path }) => path.startsWith(`src/${dirname(sourceOf(module))}/`));
    for (const name of exported) {
      const members = membersOf(name, folder);
      if (members.length > 0) yield [`type ${name} of ${subpath}`, members];
    }
  }
  const [, python = ""] = /__all__ = \[([^\]]*)\]/.exec(read("src/python/mufakat/__init__.py")) ?? [];
  yield ["entry point of Python", python.match(/\w+/g) ?? []];
}

function currentNames(): Place[] {
  const settings = Object.keys({ ...nodeSettings, ...clusterSettings });
  return [
    ...apiNames(),
    ...metricNames(),
    ...commandNames(commands, "mufakat"),
    ["exit codes", Object.entries(exitCode).map(([name, code]) => `${name}=${code}`)],
    ["settings", settings],
    ["variables", settings.map(variableName)],
    ["limits", Object.values(documentedLimits).flatMap((rows) => Object.keys(rows))],
    ...libraryNames(),
    ...spelledNames(),
  ];
}

/**
 * The keys of the JSON that a node stores or sends to its peers, by the source file that defines the format. The binary
 * formats store no names. The recorded data proves that a format opens, but has no sample of every optional key.
 */
const storedKeys: Names = {
  "access/first-token.ts": "admin created_at_ms format id sha256",
  "audit/anchors.ts": "audit",
  "audit/line.ts":
    "address bytes details file format hash key label lost node oldest_file operation prev result seq sig sums time token_id total type",
  "backup/holdings.ts":
    "certified chain ends hasAudit holdings id isClosed ledger ledgerPeers lost missing prepared quorum signs validators",
  "disk/apply-journal-file.ts": "boot program",
  "disk/directory-identity.ts":
    "client_address cluster_id cluster_name host incarnation learners membership next_replica node_id nodes peer_address port replica shards voters",
  "disk/peer-incarnations.ts": "addresses alone replicas",
  "ledger/genesis.ts":
    "address batch chain_hash cluster cluster_id cut format node operator_key predecessor public_key runs_in secret_key sequence signature validators",
  "ledger/validator-sets.ts": "replaces_validator_set validators",
  "queues/envelope.ts":
    "attributes BinaryValue body DataType dedupe_id group hides_trace id moved reason receives sent_at_ms source StringValue trace_header",
  "redis/redis-schedules.ts": "cron missed overlap zone",
  "sqs/records.ts": "attributes createdAtMs modifiedAtMs policies tags",
  "redis/redis-access.ts": "epoch url version",
  "time-series/series-files.ts": "atMs cutAt format isWhole names rows values wallMs",
  "next/cluster-store.ts": "isStale mark markOfTags tags",
  "next/path-stamps.ts": "_paths_ listedSince paths",
};

function split(names: string | undefined): string[] {
  return names?.match(/\S+/g) ?? [];
}

function pinnedNames(): Names {
  return existsSync(PINNED) ? JSON.parse(readFileSync(PINNED, "utf8")) : {};
}

/** Lists the pinned places and names that `current` lacks. */
export function missingNames(pinned: Names = pinnedNames(), current: readonly Place[] = currentNames()): string[] {
  const found = new Map(current.map(([place, names]) => [place, new Set(names)]));
  return Object.entries(pinned).flatMap(([place, names]) => {
    const present = found.get(place);
    if (present === undefined) return [place];
    return split(names).flatMap((name) => (present.has(name) ? [] : [`${place}: ${name}`]));
  });
}

export function missingStoredKeys(): string[] {
  const wordsOf = (file: string): string[] =>
    projectFiles(`src/**/${file}`).flatMap(
      (path) =>
        read(path)
          .replaceAll(/\/\*[^]*?\*\/|\/\/.*/g, "")
          .match(/\w+/g) ?? [],
    );
  return missingNames(
    storedKeys,
    Object.keys(storedKeys).map((file) => [file, wordsOf(file)]),
  );
}

if (import.meta.main) {
  const pinned = pinnedNames();
  for (const [place, names] of currentNames()) {
    pinned[place] = [...new Set([...split(pinned[place]), ...names])].toSorted().join(" ");
  }
  writeFileSync(PINNED, `${JSON.stringify(pinned, Object.keys(pinned).toSorted(), 2)}\n`);
}
