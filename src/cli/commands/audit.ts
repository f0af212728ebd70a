/** The `audit` commands. They read files, so they need neither a token nor a running cluster. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { buildRouteMap } from "@stricli/core";
import { unreachable } from "../../core/kernel/assert.ts";
import { type Anchored, readAnchors } from "../../node/server/features/audit/anchors.ts";
import { AUDIT_FOLDER, fileName } from "../../node/server/features/audit/files.ts";
import type { Trust } from "../../node/server/features/audit/keys.ts";
import { type AuditLine, decodeLine, type DenialSum } from "../../node/server/features/audit/line.ts";
import { AuditTail } from "../../node/server/features/audit/tail.ts";
import { type AuditReport, verifyAudit } from "../../node/server/features/audit/verify.ts";
import { readGenesis } from "../../node/server/features/ledger/genesis.ts";
import { NotProvenError } from "../../node/server/features/ledger/verify-text.ts";
import { readPemFile } from "../../node/server/plumbing/tls/pem-file.ts";
import { TextError } from "../../api/text/decode.ts";
import { readFault } from "../../api/text/read-file.ts";
import { CliError } from "../support/cli-error.ts";
import { type Environment, findVariable } from "../../node/settings/settings.ts";
import type { CliContext } from "../context.ts";
import { integerBetween, nameFlag, optionalFlag, switchFlag, textFlag } from "../support/definition/flags.ts";
import { openInput } from "../support/streams/input.ts";
import { plain, printExactly } from "../support/streams/output.ts";
import { pause } from "../support/pause.ts";
import { command, type CommandContext, type FlagValues, warnOfUnused } from "../support/definition/command.ts";
import { loadSettings } from "../../node/settings/load-settings.ts";
import { dataDirectoryOf } from "../../node/settings/node-configuration.ts";

const FOLLOW_MS = 250;
const logFlags = {
  id: nameFlag("--id", "Name of the node (default: as for serve)", "ID"),
  data: textFlag("The node's data directory (default: as for serve)", "DIR"),
};

const tailCommand = command({
  brief: "Print the end of a node's audit log, without verifying it",
  json: 'the stored lines, {seq, time, type, …}; a damaged one as {type: "unreadable", text}',
  exitCodes: "0 printed, 64 no readable audit log",
  flags: {
    lines: optionalFlag("Number of lines (default 10)", "N", integerBetween("--lines", 0, 1_000_000)),
    follow: switchFlag("Keep printing new lines"),
    ...logFlags,
  },
  async run(context) {
    const { lines = 10, follow } = context.flags;
    const { folder } = await locateAuditLog(context);
    if (!existsSync(folder))
      throw new CliError(
        "usage",
        `there is no audit log in ${folder}: check --data. Only a node with tokens keeps one.`,
      );
    await explainReadErrors(folder, async () => {
      for (const tail = new AuditTail(folder, lines); ; await pause(FOLLOW_MS)) {
        for (const texts of tail.read()) {
          printExactly(context, texts.map(context.json ? lineJson : lineText).join(""));
          if (!(await context.outputTaken())) return;
        }
        if (!follow) return;
      }
    });
  },
});

function lineJson(text: string): string {
  return `${decodeLine(text) === undefined ? JSON.stringify({ type: "unreadable", text }) : text}\n`;
}

function lineText(text: string): string {
  const line = decodeLine(text);
  return line === undefined
    ? plain`unreadable: ${text.slice(0, 200)}\n`
    : plain`${line.seq}  ${line.time}  ${eventText(line)}\n`;
}

function eventText(line: AuditLine): string {
  switch (line.type) {
    case "start":
      return `${line.node} opened ${fileName(line.file)} (key: ${line.key.type})`;
    case "act":
      return `${requestText(line)}: ${line.result}  ${detailsText(line.details)}`;
    case "denials":
      return `${line.total} denied: ${line.sums.map((sum) => `${sum.count} × ${requestText(sum)} (${sum.reason})`).join(", ")}`;
    case "torn":
      return `removed an unfinished line of ${line.bytes} bytes`;
    case "damage":
      return `found ${fileName(line.file)} changed`;
    case "gap":
      return `could not write ${line.lost ?? "some"} events`;
    default:
      return unreachable(line);
  }
}

/**
 * Shows the stored field `released_by` as `held_by`, because it names the holder even if an operator released the
 * grant.
 */
function detailsText({ released_by: holder, ...details }: Readonly<Record<string, unknown>>): string {
  return JSON.stringify({ ...details, held_by: holder });
}

function requestText({
  operation,
  token_id: id,
  address,
}: Pick<DenialSum, "operation" | "token_id" | "address">): string {
  return `${operation}${id === undefined ? "" : ` by ${id}`}${address === undefined ? "" : ` from ${address}`}`;
}

const verifyFlags = {
  genesis: textFlag("Genesis file, for a ledger validator (default: MUFAKAT_GENESIS)", "FILE"),
  ca: textFlag("The cluster's ca.pem, for any other node", "FILE"),
  ledger: textFlag('Output of "mufakat ledger export"; needs --genesis', "FILE"),
  earlierLedger: textFlag("Export of the ledger that the genesis continues, if that rotated the node's key", "FILE"),
  replaced: switchFlag("Ignore the anchors of retired keys, for a node that lost its disk"),
  ...logFlags,
};

const verifyCommand = command({
  brief: "Verify a node's audit log offline",
  details: [
    "Detects edited, removed, reordered and re-signed lines. With --ledger it also detects a truncated log, and a log that was rewritten with the node's own key. A rotated or added key needs --ledger too.",
  ],
  json: "{valid, node, first, last, anchored, findings: [{kind, message}]}",
  exitCodes: "0 valid, 65 changed, incomplete or unsigned, 78 unusable genesis or CA file",
  flags: verifyFlags,
  async run(context) {
    if (context.flags.ledger === undefined) warnOfUnused(context, ["replaced"], "without --ledger");
    const { node, folder } = await locateAuditLog(context);
    const trust = readTrust(context.flags, context.environment);
    const { ledger: file, earlierLedger, replaced } = context.flags;
    const ledger = await anchorsIn(context, "--ledger", file, trust, node);
    const earlier = await anchorsIn(context, "--earlier-ledger", earlierLedger, trust, node);
    const laterKeys = (ledger ?? earlier) && [ledger, earlier].flatMap((each) => each?.keys ?? []);
    const anchors = ledger && [...ledger.anchors, ...(replaced ? [] : ledger.retired)];
    const report = await explainReadErrors(folder, () => verifyAudit(folder, node, { ...trust, laterKeys }, anchors));
    context.print(report, () => reportText(report, anchors !== undefined));
    if (!report.valid) throw new CliError("not_proven", `the audit log in ${folder} is not valid.`);
  },
});

function readTrust(flags: FlagValues<typeof verifyFlags>, environment: Environment): Trust {
  const { ca, genesis = findVariable(environment, "MUFAKAT_GENESIS")?.text } = flags;
  if (ca === undefined && genesis === undefined) {
    throw new CliError("usage", 'give --genesis or --ca, with your own copy of the file that "mufakat init" wrote.');
  }
  return {
    genesis: genesis === undefined ? undefined : readGenesis(genesis),
    authorities: ca === undefined ? undefined : readPemFile(ca, "Use the cluster's ca.pem.").certificates,
  };
}

async function anchorsIn(
  context: CliContext,
  flag: string,
  file: string | undefined,
  { genesis }: Trust,
  node: string,
): Promise<Anchored | undefined> {
  if (file === undefined) return undefined;
  if (genesis === undefined) throw new CliError("usage", `${flag} needs --genesis.`);
  return explainReadErrors(file, () => readAnchors(openInput(context, file, flag), genesis, node));
}

function reportText({ valid, node, first, last, anchored, findings }: AuditReport, hasLedger: boolean): string {
  const found = findings.map(({ kind, message }) => plain`${kind}: ${message}\n`).join("");
  if (!valid) return found;
  const withLedger =
    anchored === last
      ? "the ledger confirms them all"
      : `the ledger has not followed from line ${Math.max(first, anchored + 1)} on`;
  return (
    found +
    plain`valid: lines ${first} to ${last} of ${node}; ${hasLedger ? withLedger : "only --ledger can detect a removed end"}\n`
  );
}

/**
 * Finds the node's name and its audit folder. The name is never read from the data directory, because an intact log
 * that was copied from another node would then pass verification.
 */
async function locateAuditLog({
  flags: { id, data: given },
  environment,
}: CommandContext<FlagValues<typeof logFlags>>): Promise<{ node: string; folder: string }> {
  // With both flags the configuration file is not needed, and this user may not be allowed to read it.
  const { settings } = loadSettings(
    "serve",
    { id, data: given },
    id === undefined || given === undefined ? environment : {},
  );
  const data = dataDirectoryOf(settings);
  await explainReadErrors(`--data ${data}`, () => readdirSync(data));
  return { node: settings.value("id"), folder: join(data, AUDIT_FOLDER) };
}

async function explainReadErrors<T>(what: string, read: () => T | Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (error instanceof NotProvenError) throw new CliError("not_proven", `${what}: ${error.message}`);
    if (error instanceof TextError) throw new CliError("usage", `a file in ${what} ${error.message}.`);
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new CliError("usage", `${what} cannot be read: ${readFault(error)}.`);
  }
}

export const auditRoutes = buildRouteMap({
  routes: { tail: tailCommand, verify: verifyCommand },
  docs: { brief: "Read and verify a node's audit log" },
});
