/** `npm run docs:cli` generates docs/cli.md from the command definitions that `--help` prints. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command, RouteMap } from "@stricli/core";
import { commands } from "../../src/cli/application.ts";
import { ownCodes } from "../../src/cli/support/cli-error.ts";
import { kebabCase } from "../../src/settings/definitions.ts";
import { SETTINGS_HELP } from "../../src/cli/support/setting-flags.ts";
import type { CliContext } from "../../src/cli/context.ts";
import { exitCode, exitCodeMeanings } from "../../src/cli/support/exit-code.ts";
import { caFlag, jsonFlag, tokenFileFlag, urlFlag, urlsFlag } from "../../src/cli/support/flags.ts";
import { CLIENT_EXIT_CODES, USAGE_EXIT_CODE } from "../../src/cli/support/help.ts";
import { serveCommand } from "../../src/cli/commands/serve.ts";
import { upCommand } from "../../src/cli/commands/up.ts";
import { root } from "./command.ts";

type CliCommand = Command<CliContext>;

/** Parts of a help text that Markdown shows as code: quoted commands, JSON shapes, flags, variables and URLs. */
const CODE =
  /"(mufakat [a-z ]+)"|\[?\{(?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*\}\]?|--[a-z-]+|MUFAKAT_\w+|[\w[\]]+:\/\/[^\s)]+/g;

const commonFlags = [
  flagRow("json", jsonFlag),
  flagRow("url", urlsFlag),
  flagRow("url", urlFlag),
  flagRow("ca", caFlag),
  flagRow("tokenFile", tokenFileFlag),
];
const sharedSettings = flagRows(upCommand).filter((row) => flagRows(serveCommand).includes(row));

/** Returns the contents of docs/cli.md. */
export function describeCli(): string {
  const index = commands.getAllEntries().map(({ name: { original: name }, target }) => {
    const links = commandsUnder(target, name).map(([path], at) => {
      return `[${at === 0 ? path : path.slice(name.length + 1)}](#mufakat-${path.replaceAll(" ", "-")})`;
    });
    return `| ${links.join(", ")} | ${target.brief} |`;
  });
  const exits = Object.entries(exitCode).map(([name, code]) => {
    return `| ${code}${code === exitCode.signalled ? " + n" : ""} | ${exitCodeMeanings[name as keyof typeof exitCode]} |`;
  });
  const errors = Object.entries(ownCodes).map(([name, code]) => `\`${name}\` (${code})`);
  return `# Command line

This is the reference for the \`mufakat\` command. \`npm run docs:cli\` generates it from the \`--help\` texts; do not edit it.
In a clone, run a command with \`npm run --silent mufakat -- COMMAND\`.

${table("command", index)}

## Common flags

${table("flag", commonFlags)}

Every command except \`lock run\` takes \`--json\`. Commands try the addresses of \`--url\` in order, and most then try
the other members that they discover. They never send a cluster change twice, and they ignore reply fields that they do
not know. [configuration.md](configuration.md#client-commands) covers \`MUFAKAT_URL\`.

A \`FILE\` may be \`-\` for standard input or output; only one input can be. No command replaces a pipe, a device or a
directory, and a symbolic link stays one: its target is replaced.

## Exit codes

${table("code", exits)}

## JSON

With \`--json\`, results go to standard output; most are the reply of the [HTTP API](openapi.json). Fields are in
snake_case, durations in milliseconds end in \`_ms\`, and no field is renamed or removed within a major version. Each error
is one line on standard error:

\`\`\`json
{"error":{"code":"not_held","message":"…"}}
\`\`\`

\`code\` and any \`details\` come from the node. The CLI's own codes are ${errors.join(", ")}.

Messages, values and proofs reach a pipe or file byte for byte; a terminal gets control characters escaped. A command
flushes its output before it exits, and exits quietly if the pipe is closed; only \`backup\` fails then.

## Settings

\`up\` and \`serve\` share these flags. [configuration.md](configuration.md) covers variables and the configuration file.

${table("flag", sharedSettings)}

${commandsUnder(commands, "mufakat")
  .map(([path, command]) => section(path, command))
  .join("\n\n")}
`;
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
    .filter((text) => text !== `Exit codes: ${CLIENT_EXIT_CODES}.`)
    .map((text) => (text === SETTINGS_HELP ? "It also takes the shared [settings](#settings)." : markdown(text)));
  const rows = flagRows(command).filter((row) => !sharedSettings.includes(row));
  const flags = rows.length === 0 ? [] : [table("flag", rows)];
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

/** Returns table rows for a command's visible flags, except the common ones. */
function flagRows({ parameters: { flags = {} } }: CliCommand): string[] {
  return Object.entries(flags)
    .filter(([, flag]) => !("hidden" in flag && flag.hidden))
    .map(([name, flag]) => flagRow(name, flag))
    .filter((row) => !commonFlags.includes(row));
}

function flagRow(name: string, flag: Flag): string {
  const fallback = typeof flag.default === "string" ? ` (default ${flag.default})` : "";
  return `| \`${flagUsage(name, flag)}\` | ${markdown(flag.brief)}${fallback} |`;
}

function flagUsage(name: string, { placeholder = "" }: Flag): string {
  return `--${kebabCase(name)} ${placeholder}`.trimEnd();
}

function table(title: string, rows: readonly string[]): string {
  return [`| ${title} | description |`, "|---|---|", ...rows].join("\n");
}

function markdown(text: string): string {
  return text.replaceAll(CODE, (code, command?: string) => `\`${command ?? code}\``);
}

if (import.meta.main) writeFileSync(join(root, "docs/cli.md"), describeCli());
