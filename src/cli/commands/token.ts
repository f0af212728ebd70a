import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { buildRouteMap } from "@stricli/core";
import { shownName } from "../../api/names.ts";
import { DAY_MS, durationMsOf, UNITS_HINT } from "../../api/text/duration.ts";
import { createToken, TokenId } from "../../api/tokens.ts";
import type { Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import type { AccessRole } from "../../core/control/roles.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { nodeLimits } from "../../node/limits.ts";
import { TOKEN_FILE, writeFirstToken } from "../../node/server/plumbing/access/first-token.ts";
import { ACCESS_FILE } from "../../node/server/plumbing/base/configuration.ts";
import { writing } from "../../node/server/plumbing/tls/key-directory.ts";
import { CliError } from "../support/cli-error.ts";
import { checkWorkingDirectory } from "../../node/settings/working-directory.ts";
import {
  fieldFlag,
  fieldParser,
  numberFlag,
  optionalFlag,
  requiredFlag,
  switchFlag,
  textFlag,
} from "../support/definition/flags.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { plain, tableText } from "../support/streams/output.ts";
import { command } from "../support/definition/command.ts";
import { clientCommand, type ClientContext } from "../support/definition/client-command.ts";
import { agrees } from "../support/streams/input.ts";
import { envCommand, sqsKeyCommand } from "./token-sqs.ts";

const { shape } = createToken.input;

const createCommand = clientCommand({
  brief: "Create an access token with a role (RBAC), and print it once",
  details: [
    "A reader has read-only access. A writer also changes data. An operator also frees the locks of others, purges, " +
      "transfers leadership and takes backups. An admin also manages nodes and tokens. A backup token only takes backups.",
    "A grant is locks:NAME, queues:NAME, jobs:PREFIX:NAME, topics:NAME, stores:NAME, cache:NAME, rate-limits:NAME, " +
      "near-cache:* or ledger:*, and NAME may end in *. A store's transaction also needs the grants of its targets.",
    "To replace a service's token, create one with the same label, role and grants: the service keeps its locks.",
  ],
  json: "{token, id, label, role, allow, rate, created_at_ms, expires_at_ms}",
  flags: {
    role: requiredFlag(
      "reader, writer, operator, admin or backup",
      "ROLE",
      (input) => fieldParser("--role", () => shape.role)(input) as AccessRole,
    ),
    label: fieldFlag(createToken, "label", "Name of the service (default: the token's id)", "NAME"),
    allow: {
      ...textFlag("Allow only these names, such as 'locks:billing.*'; repeatable (default: all)", "GRANT"),
      parse: fieldParser("--allow", () => shape.allow.unwrap().element),
      variadic: true,
    },
    expires: optionalFlag("Lifetime, such as 90d or 1h30m (default: unlimited)", "TIME", lifeSeconds),
    rate: numberFlag(createToken, "rate", "Requests per second on each node (default: unlimited)", "N"),
  },
  async run(context) {
    const created = await context.call("tokens.create", context.flags);
    if (!context.json)
      context.process.stderr.write(plain`Created the ${created.role} token ${created.id}. It is not shown again.\n`);
    context.print(created, plain`${created.token}\n`);
  },
});

function lifeSeconds(input: string): number {
  // A bare number is refused, because it is as likely to mean days as seconds.
  const seconds = (durationMsOf(input) ?? Number.NaN) / 1000;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= limits.maxTokenLifeMs / 1000) return seconds;
  throw new StartError(
    `--expires must be a duration in whole seconds from 1s to ${limits.maxTokenLifeMs / DAY_MS}d, not ${shownName(input)}. ${UNITS_HINT}`,
  );
}

const lsCommand = clientCommand({
  brief: "List access tokens, without their secrets",
  json: "{tokens: [{id, label, role, allow, rate, created_at_ms, expires_at_ms, expired}]}",
  async run(context) {
    const listed = await context.call("tokens.list", {});
    const head = ["id", "label", "role", "allow", "rate", "expires"];
    context.print(listed, () => tableText(context, head, listed.tokens.map(tokenRow)));
  },
});

function tokenRow(token: Output<"tokens.list">["tokens"][number]): string[] {
  const { id, label, role, allow, rate, expires_at_ms: endMs, expired } = token;
  const end = endMs === null ? "never" : new Date(endMs).toISOString() + (expired ? " (expired)" : "");
  return [id, label, role, allow?.join(" ") ?? "everything", rate === null ? "" : `${rate}/s`, end];
}

const revokeCommand = clientCommand({
  brief: "Revoke an access token",
  details: [
    "Returns when all reachable nodes refuse the token, and names the others.",
    "Warns before it revokes the last admin token, and at a terminal asks first.",
  ],
  json: "{status, id, unconfirmed}",
  args: [{ parse: parseId, brief: "Id of the token", placeholder: "ID" }],
  flags: { yes: switchFlag("Revoke the last admin token without asking") },
  async run(context, id) {
    const { yes } = context.flags;
    const isLast = await isLastAdmin(context, id);
    if (isLast === true) {
      context.process.stderr.write(
        plain`mufakat: ${id} is the last admin token. A new one will need \`mufakat token bootstrap\` and the restart of a node.\n`,
      );
      if (context.isInteractive && !yes && !context.json && !(await agrees(context, "Revoke it?"))) {
        throw new CliError("cancelled", "The token is not revoked. Create another admin token first.");
      }
    }
    const revoked = await context.call("tokens.revoke", { id });
    if (isLast === undefined)
      context.warn(`Could not check whether ${id} was the last admin token: see "mufakat token ls".`);
    context.print(revoked, () => revokedText(revoked));
  },
});

/**
 * Whether this is the last valid admin token. Returns undefined if the tokens cannot be listed, and the revocation then
 * goes ahead: a caller that is over its rate limit cannot list tokens, but must still be able to revoke one.
 */
async function isLastAdmin(context: ClientContext, id: string): Promise<boolean | undefined> {
  const { tokens } = await context.call("tokens.list", {}).catch(() => ({ tokens: undefined }));
  if (tokens === undefined) return undefined;
  const admins = tokens.filter(({ role, expired }) => role === "admin" && !expired);
  return admins.length === 1 && admins[0]?.id === id;
}

/** The error message must not repeat the input, because the user may have pasted a whole token instead of its id. */
function parseId(input: string): string {
  const fault = TokenId.safeParse(input).error?.issues[0]?.message;
  if (fault === undefined) return input;
  throw new StartError(`ID ${fault}.`);
}

function revokedText({ id, unconfirmed }: Output<"tokens.revoke">): string {
  if (unconfirmed.length === 0) return plain`${id} is revoked on all nodes\n`;
  return (
    plain`${id} is revoked, but ${unconfirmed.join(", ")} did not confirm it.\n` +
    `A node that is cut off accepts the token for at most ${nodeLimits.maxTokenStalenessMs / 1000} s, then only for status and metrics until it reconnects.\n`
  );
}

const bootstrapCommand = command({
  brief: "Create an admin token offline, without an existing token",
  details: [
    `Writes ${TOKEN_FILE} and ${ACCESS_FILE}, and contacts no node. The token works once any one node has been ` +
      `restarted with this ${ACCESS_FILE} as --access. Other tokens stay valid.`,
  ],
  json: "{admin_token, access}",
  exitCodes: "0 success, 78 the files already exist or DIR cannot be written",
  args: [{ brief: "Output directory", placeholder: "DIR" }],
  run(context, directory) {
    checkWorkingDirectory(directory);
    const token = join(directory, TOKEN_FILE);
    const access = join(directory, ACCESS_FILE);
    const taken = [token, access].find((path) => existsSync(path));
    if (taken !== undefined) throw new StartError(`${taken} already exists: choose another directory.`);
    writing(directory, () => {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFirstToken(directory);
    });
    const text = plain`Restart one node with --access ${shellWord(access)}. Then ${token} is a valid admin token.\n`;
    context.print({ admin_token: token, access }, text);
  },
});

export const tokenRoutes = buildRouteMap({
  routes: {
    create: createCommand,
    ls: lsCommand,
    revoke: revokeCommand,
    bootstrap: bootstrapCommand,
    env: envCommand,
    "sqs-key": sqsKeyCommand,
  },
  aliases: { list: "ls" },
  docs: { brief: "Manage access tokens and their roles (RBAC)" },
});
