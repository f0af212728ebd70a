import { clusterSettings, forwardedSettings, nodeSettings } from "../../../src/node/settings/definitions.ts";
import { helpOf, kebabCase, type SettingDefinition, variableName } from "../../../src/node/settings/setting.ts";
import { code, generatedFrom, markdown, table } from "./markdown.ts";

type Entry = readonly [name: string, definition: SettingDefinition];

const GENERATED = generatedFrom("src/node/settings/definitions.ts");
const entries: readonly Entry[] = Object.entries(nodeSettings);
/** The settings that are not commented out in the example files. */
const ACTIVE = ["id", "listen", "peers"];

export function settingsPage(): string {
  const own = Object.entries(clusterSettings).filter(([name]) => !(name in forwardedSettings));
  return `# Settings

${GENERATED}

\`mufakat serve\` and \`mufakat up\` read their settings from flags, environment variables and a TOML file. The flag
\`--peer-listen\` is the variable \`MUFAKAT_PEER_LISTEN\` and the key \`peer-listen\`. A setting in \`SECONDS\` or \`MS\` also takes
units, as in \`--stop-wait 2m\`.

\`mufakat serve --check\` reads the settings and every file that they name, contacts Redis and the \`join\` node, and prints the
result with any startup warnings. It changes nothing and binds no port, so it works beside a running node. Run it as
the node's user. It cannot detect a port in use or a damaged log. The check does not contact an HTTP origin.

Both commands warn of a variable that they ignore, and of a setting that needs another one.

## Settings of \`serve\`

${settingsTable(entries.filter(([name]) => !(name in forwardedSettings)))}

## Settings of \`serve\` and \`up\`

${settingsTable(Object.entries(forwardedSettings))}

## Settings of \`up\`

${settingsTable(own)}

${SOURCES}`;
}

const aliases = entries.flatMap(([name, { alias }]) => (alias === undefined ? [] : `\`${alias}\` for \`${name}\``));

const SOURCES = `## Precedence

The first source that has a setting wins:

1. The flag.
2. The variable. An empty variable counts as unset.
3. The key in the configuration file.
4. A legacy variable: ${aliases.join(", ")}, and \`REDIS_HOST\` with \`REDIS_PORT\` for \`redis\`.
   \`ALL_NODES\` lists client URLs.
5. The default.

Whitespace and one pair of quotes around a value are ignored. Choices such as \`info\` are case-insensitive. Relative
paths start at the working directory, even in the file; if that directory was deleted, \`data\` must be absolute.
\`restore\`, \`recover\` and \`audit\` resolve \`id\` and \`data\` the same way as \`serve\`.

An unknown \`MUFAKAT_\` variable gets a warning. It is an error if it misspells a setting that protects data or access, such as
\`data\`, \`peers\` or \`tokens\`, and the node would run without that.

## The configuration file

mufakat reads a file only if \`--config\` or \`MUFAKAT_CONFIG\` names it, and never loads \`.env\`. Put \`[peers]\` last, because
TOML assigns every later line to that table.

\`\`\`toml
${tomlEntries()
  .filter(([name]) => ACTIVE.includes(name))
  .map(tomlLine)
  .join("\n")}
\`\`\`

[mufakat.example.toml](../../deploy/mufakat.example.toml) has every key of \`serve\`, and
[.env.example](../../deploy/.env.example) every variable. \`up\` and \`serve\` reject keys that only the other has. An
unknown or duplicate key, or an invalid value, exits with code 78:

\`\`\`
mufakat: peer_listen in mufakat.toml:3 is not a setting (did you mean peer-listen?).
\`\`\`

## Reloading

\`kill -HUP\`, or \`systemctl reload mufakat\`, makes a node read its files again. It keeps running, even if a file is
unusable, and logs one line with the lists \`reloaded\`, \`needs_restart\` and \`failed\`. \`up\` passes the signal on to its nodes.

| changed | takes effect |
|---|---|
| \`log-level\` or \`log-format\` in the configuration file | on SIGHUP |
| the \`ca\`, \`tls\`, \`client-cert\` and \`client-key\` files; for the client port only on Linux | on SIGHUP, and within a second without it |
| the \`genesis\`, \`secrets\` and \`access\` files; any other setting | at the next start; run \`serve --check\` first |

A pipe is read only once. The systemd unit gives the node copies of \`tls.pem\` and \`access.json\`, which only a restart renews.

Closing a terminal also sends SIGHUP. \`serve\` and \`up\` then shut down if their output goes to that terminal, and keep
running under \`nohup\` or with all output redirected.
`;

function settingsTable(settings: readonly Entry[]): string {
  const rows = settings.map(([name, definition]) => {
    const placeholder = definition.type === "switch" ? "" : ` ${definition.placeholder}`;
    return [code(`--${kebabCase(name)}${placeholder}`), markdown(explain(definition))];
  });
  return table(["flag", "description"], rows);
}

function explain(definition: SettingDefinition): string {
  return `${helpOf(definition)}. ${definition.note ?? ""}`.trimEnd();
}

function exampleOf(definition: SettingDefinition): string | number | boolean {
  return definition.type === "switch" ? false : (definition.example ?? definition.default ?? "");
}

export function exampleVariables(): string {
  const lines = entries.map(([name, definition]) => {
    return `${ACTIVE.includes(name) ? "" : "#"}${variableName(name)}=${exampleOf(definition)}`;
  });
  return `# ${GENERATED}
# All variables of a node. Commented lines show defaults or examples; docs/reference/settings.md explains each.
#
# With a shell:   set -a; . deploy/.env.node1; dist/mufakat serve
# With Docker:    docker run --env-file FILE mufakat
# With systemd:   EnvironmentFile=FILE
# mufakat never loads a .env file by itself.
${lines.join("\n")}
`;
}

export function exampleToml(): string {
  const blocks = tomlEntries().map((entry) => {
    const [name, definition] = entry;
    const text = `${explain(definition)}${definition.type === "members" ? " This table must come last." : ""}`;
    return `${text.replaceAll(/(.{1,118})(?: |$)/g, "# $1\n")}${ACTIVE.includes(name) ? "" : "#"}${tomlLine(entry)}`;
  });
  return `# Generated by \`npm run docs\` from src/node/settings/definitions.ts. Edit a copy.
# One node of mufakat: mufakat serve --config mufakat.toml
#
# Keys are named after the flags. Flags override MUFAKAT_ variables, which override this file. Commented lines show
# defaults or examples. \`mufakat serve --check --config mufakat.toml\` prints the result.

${blocks.join("\n\n")}
`;
}

/** Tables come last, because TOML assigns every later line to them. */
function tomlEntries(): Entry[] {
  return entries.toSorted(([, a], [, b]) => Number(a.type === "members") - Number(b.type === "members"));
}

function tomlLine([name, definition]: Entry): string {
  const example = exampleOf(definition);
  if (definition.type !== "members") return `${kebabCase(name)} = ${JSON.stringify(example)}`;
  const members = String(example)
    .split(",")
    .map((member) => member.replace(/=(.*)/, ' = "$1"'));
  return [`[${kebabCase(name)}]`, ...members].join("\n");
}
