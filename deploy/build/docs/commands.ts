import type { Command, RouteMap } from "@stricli/core";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { UNITS_HINT } from "../../../src/api/text/duration.ts";
import { kebabCase } from "../../../src/node/settings/setting.ts";
import type { CliContext } from "../../../src/cli/context.ts";
import { exitCode, exitCodeMeanings } from "../../../src/cli/support/exit-code.ts";
import { jsonFlag } from "../../../src/cli/support/definition/command.ts";
import { caFlag, tokenFileFlag, urlFlag, urlsFlag } from "../../../src/cli/support/definition/flags.ts";
import { CLIENT_EXIT_CODES, USAGE_EXIT_CODE } from "../../../src/cli/support/definition/help.ts";
import { code, generatedFrom, markdown, table } from "./markdown.ts";
import { SETTINGS_HELP } from "../../../src/cli/support/definition/setting-flags.ts";
import { clusterSettings, nodeSettings } from "../../../src/node/settings/definitions.ts";

const commands = await loadCommands();

type CliCommand = Command<CliContext>;

const commonFlags: readonly (readonly [string, Flag])[] = [
  ["json", jsonFlag],
  ["url", urlsFlag],
  ["url", urlFlag],
  ["ca", caFlag],
  ["tokenFile", tokenFileFlag],
];

export function commandsPage(): string {
  const index = commands.getAllEntries().map(({ name: { original: name }, target }) => {
    const links = commandsUnder(target, name).map(([path], at) => {
      return `[${at === 0 ? path : path.slice(name.length + 1)}](#mufakat-${path.replaceAll(" ", "-")})`;
    });
    return [links.join(", "), target.brief];
  });
  const exits = Object.entries(exitCode).map(([name, number]) => {
    return [`${number}${number === exitCode.signalled ? " + n" : ""}`, exitCodeMeanings[name as keyof typeof exitCode]];
  });
  const sections = commandsUnder(commands, "mufakat").map(([path, command]) => section(path, command));
  return `# Commands

${generatedFrom("the `--help` texts in src/cli")}

In a clone, run a command with \`npm run --silent mufakat -- COMMAND\`. \`mufakat help COMMAND\` prints its help,
and \`list\` and \`ls\` are interchangeable.

${table(["command", "description"], index)}

${conventions()}

## Exit codes

${table(["code", "description"], exits)}

${sections.join("\n\n")}
`;
}

function conventions(): string {
  return `## Common flags

${table(["flag", "description"], commonFlags.map(flagRow))}

Every command except \`lock run\` takes \`--json\`. \`NO_COLOR\` turns colours off.

${UNITS_HINT} A number without a unit means what the flag says, such as \`SECONDS\`.

If a command ignores an input or cannot check something, it prints a line with \`warning:\` on standard error. The exit
code stays the same. \`--json\` turns most warnings off.

A queue exists from its first use, so most commands accept an unknown queue name, and warn of a likely typo. \`pause\` and
\`resume\` refuse it, and so does a command whose name belongs to the other kind of queue. \`--create\` overrides that.

A \`FILE\` may be \`-\` for standard input or output; only one input can be. No command replaces a pipe, a device or a
directory, and a symbolic link stays one: its target is replaced.

## Finding the cluster

An address is \`127.0.0.1:8001\`, or an \`http://\` or \`https://\` URL. A command takes its addresses from the first of:

1. \`--url\`.
2. \`MUFAKAT_URL\`.
3. The local node's listen address, from \`MUFAKAT_LISTEN\`, the \`MUFAKAT_CONFIG\` file or \`PORT\`.
4. \`127.0.0.1\` with the \`port\` setting of \`up\`, by default ${clusterSettings.port.default}.

| credential | the first of |
|---|---|
| CA | \`--ca\`, \`MUFAKAT_CA\`, the local node's \`tls\` file in case 3, the public CAs |
| access token | \`--token-file\`, \`MUFAKAT_TOKEN\`, \`MUFAKAT_TOKEN_FILE\` |

An address without a scheme means \`https://\` with a CA file, or if a token would go to another machine. Give a token file mode 600; one that all users can read is
refused. \`--token\` is unrelated: it names a fencing token.

Commands try the addresses in order, and most then try the other members that they discover. They never send a cluster
change twice, and they ignore reply fields that they do not know.

## JSON

With \`--json\`, results go to standard output; most are the reply of the [HTTP API](../openapi.json). Fields are in
snake_case, durations in milliseconds end in \`_ms\`, and no field is renamed or removed within a major version. Each
[error](errors.md) is one line on standard error:

\`\`\`json
{"error":{"code":"not_held","message":"…"}}
\`\`\`

Messages, values and proofs reach a pipe or file byte for byte; a terminal gets control characters escaped. A command
flushes its output before it exits, and exits quietly if the pipe is closed; only \`backup\` fails then.`;
}

function commandsUnder(target: CliCommand | RouteMap<CliContext>, path: string): [string, CliCommand][] {
  if (!("getAllEntries" in target)) return [[path, target]];
  return target.getAllEntries().flatMap((entry) => commandsUnder(entry.target, `${path} ${entry.name.original}`));
}

/** Describes one command, omitting the flags and exit codes that the top of the page covers. */
function section(path: string, command: CliCommand): string {
  const paragraphs = (command.fullDescription ?? command.brief)
    .split("\n\n")
    .map((text) => text.replaceAll("\n", " ").replace(` ${USAGE_EXIT_CODE}`, ""))
    .filter((text) => text !== `Exit codes: ${CLIENT_EXIT_CODES}.` && text !== UNITS_HINT)
    .map((text) =>
      text === SETTINGS_HELP ? "It also takes the flags of its [settings](settings.md)." : markdown(text),
    );
  const rows = ownFlags(command).map(flagRow);
  const flags = rows.length === 0 ? [] : [table(["flag", "description"], rows)];
  return [`## ${path}`, `\`${usage(path, command)}\``, ...paragraphs, ...flags].join("\n\n");
}

function usage(path: string, { parameters: { positional, flags = {} } }: CliCommand): string {
  const words = [path];
  if (positional?.kind === "array") words.push(`${positional.parameter.placeholder}…`);
  for (const { placeholder, optional, brief } of positional?.kind === "tuple" ? positional.parameters : []) {
    const fallback = brief.includes("standard input") ? " | < input" : "";
    words.push(optional === true ? `[${placeholder}${fallback}]` : `${placeholder}`);
  }
  for (const [name, flag] of Object.entries(flags)) {
    if (name === "url" || flag === caFlag || flag === tokenFileFlag) words.push(`[${flagUsage(name, flag)}]`);
    else if (flag.optional !== true && !("default" in flag)) words.push(flagUsage(name, flag));
  }
  if (path === "mufakat lock run") words.push("-- COMMAND [ARG…]");
  return words.join(" ");
}

interface Flag {
  readonly brief: string;
  readonly placeholder?: string;
  readonly default?: unknown;
}

/** A command's visible flags, except the common ones and its settings. */
function ownFlags({ fullDescription, parameters: { flags = {} } }: CliCommand): [string, Flag][] {
  const settings = fullDescription?.replaceAll("\n", " ").includes(SETTINGS_HELP)
    ? { ...nodeSettings, ...clusterSettings }
    : {};
  return Object.entries(flags).filter(([name, flag]) => {
    const isHidden = "hidden" in flag && flag.hidden;
    return !isHidden && !(name in settings) && !commonFlags.some(([, common]) => common === flag);
  });
}

function flagRow([name, flag]: readonly [string, Flag]): string[] {
  const fallback = typeof flag.default === "string" ? ` (default ${flag.default})` : "";
  return [code(flagUsage(name, flag)), `${markdown(flag.brief)}${fallback}`];
}

function flagUsage(name: string, { placeholder = "" }: Flag): string {
  return `--${kebabCase(name)} ${placeholder}`.trimEnd();
}
