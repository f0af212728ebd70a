/**
 * The `ledger` commands. `verify` rejects unknown fields, because a reader would assume that the signatures cover them.
 * The commands that print proofs therefore drop any fields that a later release has added.
 */
import { buildRouteMap } from "@stricli/core";
import { listBatches, listEntries, listEvidence, readEntry, submitEntry } from "../../api/ledger/operations.ts";
import { knownFields } from "../../api/parse-reply.ts";
import { printJson } from "../../library/client/json.ts";
import type { Output } from "../../library/client/operations.ts";
import { unreachable } from "../../core/kernel/assert.ts";
import { limits } from "../../core/kernel/limits.ts";
import { readGenesis } from "../../node/server/features/ledger/genesis.ts";
import { NotProvenError, type Proven, TextVerifier } from "../../node/server/features/ledger/verify-text.ts";
import { isPresent, readFault, STANDARD_STREAM } from "../../api/text/read-file.ts";
import { validatorRoutes } from "./ledger/validators.ts";
import { CliError } from "../support/cli-error.ts";
import { fieldFlag, fieldParser, numberFlag, switchFlag, textFlag } from "../support/definition/flags.ts";
import { jsonOf, openInput } from "../support/streams/input.ts";
import { exactJson, jsonLine, plain, printable, printExactly } from "../support/streams/output.ts";
import { pause } from "../support/pause.ts";
import { command } from "../support/definition/command.ts";
import { clientCommand, type ClientContext } from "../support/definition/client-command.ts";
import { continueCommand } from "./ledger-continue.ts";

const CLIENT = "mufakat-cli";
/** Allows time for a quorum and a view change. */
const SUBMIT_MS = 30_000;

const submitCommand = clientCommand({
  brief: "Append a JSON object to the ledger",
  details: [
    "Waits until the entry is certified. Resubmitting the same client, timestamp and object adds no second " + "entry.",
  ],
  json: '{status, sequence, view, digest, result, certificate}, a proof for "mufakat ledger verify"',
  exitCodes: "0 appended, 1 refused, 65 invalid JSON, 69 cluster unavailable or too few validators",
  args: [{ brief: "Any JSON object", placeholder: "JSON" }],
  flags: {
    client: fieldFlag(submitEntry, "client", "Client name (default mufakat-cli)", "NAME"),
    timestamp: numberFlag(
      submitEntry,
      "timestamp",
      "Must increase with each request of a client (default: the time in µs)",
      "N",
    ),
  },
  async run(context, text) {
    const { client: name = CLIENT, timestamp = Date.now() * 1000 } = context.flags;
    const operation = jsonOf(new TextEncoder().encode(text), "the entry");
    // A retry is safe, because the ledger deduplicates by client and timestamp.
    const options = { attemptMs: SUBMIT_MS, repeatable: true };
    const output = await context.call("ledger.submit", { operation, client: name, timestamp }, options);
    if (context.json)
      printExactly(context, `${printJson(knownFields(submitEntry.output, output), { result: true })}\n`);
    else context.process.stdout.write(plain`entry ${output.sequence}: ${exactJson(output.result)}\n`);
  },
});

type LedgerEntry = Output<"ledger.entries">["entries"][number];

const PAGE = 500;
const FOLLOW_MS = 500;

const getCommand = clientCommand({
  brief: "Show a ledger entry",
  json: '{sequence, view, digest, result, certificate, operation}, a proof for "mufakat ledger verify"',
  args: [
    {
      parse: fieldParser("SEQUENCE", () => readEntry.input.shape.sequence),
      brief: "Sequence number of the entry",
      placeholder: "SEQUENCE",
    },
  ],
  async run(context, sequence) {
    const output = await context.call("ledger.entry", { sequence: Number(sequence) });
    if (context.json)
      return printExactly(
        context,
        `${printJson(knownFields(readEntry.output, output), { operation: true, result: true })}\n`,
      );
    const { certificate, operation, result } = output;
    const signers = certificate.commit.signatures.map(({ node }) => node).join(", ");
    const lines = [
      `entry      ${output.sequence}`,
      `time       ${new Date(certificate.time_ms).toISOString()}`,
      `client     ${certificate.public_key ?? certificate.client ?? certificate.node} through ${certificate.node}`,
      `operation  ${exactJson(operation)}`,
      `result     ${exactJson(result)}`,
      `signed by  ${signers} in view ${output.view}`,
    ];
    context.process.stdout.write(`${lines.map(printable).join("\n")}\n`);
  },
});

const tailCommand = clientCommand({
  brief: "Print ledger entries, one per line",
  json: "lines of {sequence, batch, node, time_ms, client, timestamp, operation, result}",
  flags: {
    from: numberFlag(listEntries, "from", "First sequence number (default: the last ten entries)", "SEQUENCE"),
    follow: switchFlag("Keep printing new entries"),
  },
  async run(context) {
    const { from, follow } = context.flags;
    for (let next = from ?? (await startOfLastTen(context)); ;) {
      const page = await pageFrom(context, next);
      printExactly(
        context,
        page.entries.map((entry) => (context.json ? `${exactJson(entry)}\n` : entryLine(entry))).join(""),
      );
      next = page.next ?? next + page.entries.length;
      if (!(await context.outputTaken()) || (page.next === undefined && !follow)) return;
      if (page.next === undefined) await pause(FOLLOW_MS);
    }
  },
});

/** Reads a page of entries. If those entries are lost, it warns and returns an empty page whose `next` skips them. */
async function pageFrom(context: ClientContext, from: number): Promise<Omit<Output<"ledger.entries">, "last">> {
  try {
    return await context.call("ledger.entries", { from, limit: PAGE });
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const lostTo = (error.details as { lost_to?: unknown } | undefined)?.lost_to;
    if (typeof lostTo !== "number") throw error;
    context.process.stderr.write(plain`warning: ${error.message}\n`);
    return { entries: [], next: lostTo + 1 };
  }
}

async function startOfLastTen(context: ClientContext): Promise<number> {
  const { sequence } = await context.call("ledger.status", {});
  return Math.max(1, sequence - 9);
}

function entryLine({ sequence, time_ms: ms, node, client, operation }: LedgerEntry): string {
  return plain`${sequence}  ${new Date(ms).toISOString()}  ${client ?? node}  ${exactJson(operation)}\n`;
}

const exportCommand = clientCommand({
  brief: "Print the whole ledger with its proofs",
  details: [
    'Prints one batch per line, always as JSON. "mufakat ledger verify" checks the output.',
    'After "mufakat ledger continue", it prints only the entries since then. Export the earlier ones with --genesis.',
  ],
  flags: { genesis: textFlag("Print the ledger of this earlier genesis, which the present one continues", "FILE") },
  async run(context) {
    const { genesis } = context.flags;
    const ledger = genesis === undefined ? undefined : readGenesis(genesis).clusterId;
    for (let next: number | undefined = 1; next !== undefined;) {
      const page: Output<"ledger.batches"> = await context.call("ledger.batches", {
        from: next,
        limit: limits.maxListedBatches,
        ledger,
      });
      const { batches } = knownFields(listBatches.output, page);
      printExactly(context, batches.map((batch) => `${JSON.stringify(batch)}\n`).join(""));
      if (!(await context.outputTaken())) return;
      next = page.next;
    }
  },
});

const ledgerStatusCommand = clientCommand({
  brief: "Show the ledger's primary, validators and faulty nodes",
  json: "the reply of GET /pbft/status",
  async run(context) {
    const status = await context.call("ledger.status", {});
    // The status is still worth showing if the node cannot list the validator sets.
    const set = context.json
      ? undefined
      : await context.call("ledger.validators", {}, { retryMs: 0 }).catch(() => undefined);
    context.print(status, () => formatLedgerStatus(status, set?.changes?.at(-1)?.sequence, set?.validator_set));
  },
});

function formatLedgerStatus(
  status: Output<"ledger.status">,
  since: number | undefined,
  set: number | undefined,
): string {
  const { validators, byzantine_nodes: liars, suspicions } = status;
  const doubts = Object.entries(suspicions).map(([node, reasons]) => {
    return `${node} (${Object.entries(reasons)
      .map(([reason, times]) => `${reason} ${times}`)
      .join(", ")})`;
  });
  const lines = [
    `entries     ${status.sequence} in ${status.batch} batches, according to ${status.node_id}`,
    `primary     ${status.primary} in view ${status.view}${status.changing_view ? ", view change in progress" : ""}`,
    `validators  ${validators.join(", ")}: ${status.reachable} reached, ${status.quorum_size} needed`,
    ...(since === undefined ? [] : [`            set ${set}, since entry ${since}`]),
    `tolerates   ${status.f} Byzantine, ${status.tolerated_silent} unresponsive`,
    `faulty      ${liars.length === 0 ? "none proven" : `${liars.join(", ")}: see "mufakat ledger evidence"`}`,
    `suspected   ${doubts.length === 0 ? "none" : doubts.join("; ")}`,
    ...status.notices.map((notice) => `            ${notice}`),
  ];
  return `${lines.map(printable).join("\n")}\n`;
}

const evidenceCommand = clientCommand({
  brief: "Show evidence against Byzantine nodes",
  json: '{cluster_id, evidence}, a proof for "mufakat ledger verify"',
  async run(context) {
    const output = await context.call("ledger.evidence", {});
    if (context.json) return printExactly(context, `${jsonLine(knownFields(listEvidence.output, output))}\n`);
    const lines = output.evidence.map(({ node, first, second }) => {
      const what = `two ${first.type}s for batch ${first.batch} of view ${first.view}`;
      return plain`${node} signed ${what}: ${first.digest.slice(0, 16)}… and ${second.digest.slice(0, 16)}…\n`;
    });
    context.process.stdout.write(lines.length === 0 ? "no evidence against any node\n" : lines.join(""));
  },
});

const LOCAL_GENESIS = ".mufakat/genesis.json";

const verifyCommand = command({
  brief: "Verify a proof offline",
  details: [
    "Checks the --json output of the ledger commands submit, get, evidence and export against the genesis " +
      "file. The certificate holds the signed text, so reformatting the JSON around it, or rounding its " +
      "numbers, is harmless.",
  ],
  json:
    '{type: "entry", sequence, node, signers, view, time_ms}, {type: "evidence", liars} or {type: "log", ' +
    "batches, entries}",
  exitCodes: "0 valid, 65 invalid or not a proof, 78 unusable genesis file",
  args: [{ brief: "Proof to verify (default: standard input)", placeholder: "FILE", optional: true }],
  flags: { genesis: textFlag(`Genesis file with the trusted keys (default ${LOCAL_GENESIS})`, "FILE") },
  async run(context, file = STANDARD_STREAM) {
    const { genesis = LOCAL_GENESIS } = context.flags;
    if (!isPresent(file)) throw new CliError("usage", `there is no file ${file}.`);
    if (!isPresent(genesis)) {
      throw new CliError(
        "configuration",
        `there is no genesis file ${genesis}: pass the cluster's file with --genesis.`,
      );
    }
    const input = openInput(context, file);
    const verifier = new TextVerifier(readGenesis(genesis), true);
    try {
      const proven = await verifier.verify(input);
      context.print(verdictJson(proven), plain`${verdictText(proven)}\n`);
    } catch (error) {
      if (error instanceof NotProvenError) throw new CliError("not_proven", error.message);
      // Report system errors, such as EISDIR, as usage errors.
      if (!(error instanceof Error && "syscall" in error)) throw error;
      throw new CliError(
        "usage",
        `${file === STANDARD_STREAM ? "standard input" : file} cannot be read: ${readFault(error)}.`,
      );
    }
  },
});

function verdictText(proven: Proven): string {
  switch (proven.type) {
    case "entry": {
      const { sequence, commit } = proven.proof;
      return `valid: entry ${sequence}, submitted through ${proven.node}, signed by ${proven.signers.join(", ")} in view ${commit.view}${validatorSetSuffix(proven)}`;
    }
    case "evidence":
      return proven.liars.length === 0
        ? "valid: no evidence against any node"
        : `valid: ${proven.liars.join(", ")} signed conflicting messages`;
    case "log":
      return `valid: ${proven.entries} entries in ${proven.batches} batches, starting at the first`;
    default:
      return unreachable(proven);
  }
}

function validatorSetSuffix({ proof: { changes = [], commit } }: Proven & { readonly type: "entry" }): string {
  const earlier = changes.filter((change) => change.commit.batch < commit.batch).length;
  return earlier === 0 ? "" : ` of validator set ${earlier + 1}`;
}

function verdictJson(proven: Proven): object {
  if (proven.type !== "entry") return proven;
  const { type, node, signers, proof } = proven;
  return { type, sequence: proof.sequence, node, signers, view: proof.commit.view, time_ms: proof.timeMs };
}

export const ledgerRoutes = buildRouteMap({
  routes: {
    submit: submitCommand,
    get: getCommand,
    tail: tailCommand,
    export: exportCommand,
    verify: verifyCommand,
    status: ledgerStatusCommand,
    evidence: evidenceCommand,
    ...validatorRoutes,
    continue: continueCommand,
  },
  docs: { brief: "Append to the ledger, verify proofs and change validators" },
});
