/** `ledger continue`: writes the successor of a ledger that can never reach a quorum again. */
import { join } from "node:path";
import type { HostPort } from "../../api/text/addresses.ts";
import { ACCESS_FILE, SQS_KEY_FILE, tlsFileName, secretsFile } from "../../node/server/plumbing/base/configuration.ts";
import { carryFiles } from "../../node/server/features/ledger/carry-files.ts";
import { type EntryRange, rangesText } from "../../node/server/features/ledger/entry-range.ts";
import {
  type LedgerEnd,
  GENESIS_FILE,
  hasGenesis,
  keysAlready,
  type LedgerGenesis,
  readGenesis,
  readSecrets,
  writeGenesis,
} from "../../node/server/features/ledger/genesis.ts";
import { parseHostPort, parsePeers } from "../../node/settings/addresses.ts";
import { checkWorkingDirectory } from "../../node/settings/working-directory.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { CliError } from "../support/cli-error.ts";
import type { ClusterStatus } from "../support/cluster/cluster-client.ts";
import { surveyCluster } from "../support/cluster/survey.ts";
import { clientCommand } from "../support/definition/client-command.ts";
import { optionalFlag, textFlag } from "../support/definition/flags.ts";
import { printable } from "../support/streams/output.ts";
import { earlierEntries, STATUS_MS, validatorsOf, verifiedEnd } from "./ledger/query-validators.ts";
import { closedLedger, type EarlierEntries, missingEntries, type Validator } from "./ledger/closed-ledger.ts";

export const continueCommand = clientCommand({
  brief: "Continue a closed ledger under a new genesis",
  details: [
    "Use it after a restore or recovery, or when too few validators can ever sign again. It verifies the longest " +
      "ledger among the running nodes, and writes new keys and a genesis file that continues it. The cluster " +
      "changes only when you restart each validator with those files.",
    "It warns of entries that no new validator has, and of every node that may have later ones. It also copies the certificates, the CA, access.json and " +
      "sqs.key from KEYS, because a node looks for its files beside its secrets file.",
  ],
  json: "{cluster_id, genesis, predecessor, cut: {sequence, batch, chain_hash}, nodes: [{node, secrets}], absent, missing: [{from, to}], copied}",
  exitCodes:
    "0 written, 1 the ledger is not closed, 65 it does not verify, 69 cluster unavailable, 78 wrong keys or DIR has keys",
  args: [{ brief: "Directory for the new keys", placeholder: "DIR" }],
  flags: {
    dir: textFlag(`Directory with the closed ledger's ${GENESIS_FILE} (default .mufakat)`, "KEYS"),
    operator: textFlag(`Its operator's key (default KEYS/${secretsFile("operator")})`, "FILE"),
    nodes: optionalFlag(
      "New validators: node1=HOST:PEERPORT,… (default: the same nodes, without removed ones)",
      "LIST",
      (input) => parsePeers({ text: input, source: "--nodes" }),
    ),
  },
  async run(context, directory) {
    checkWorkingDirectory(directory);
    if (hasGenesis(directory)) throw keysAlready(directory);
    const { dir = ".mufakat", operator: operatorFile = join(dir, secretsFile("operator")) } = context.flags;
    const genesis = readGenesis(join(dir, GENESIS_FILE));
    const operator = readSecrets(operatorFile).keys;
    if (operator.publicKey.toHex() !== genesis.operatorKey.toHex()) {
      throw new CliError("configuration", `${operatorFile} is not the operator's key of ${join(dir, GENESIS_FILE)}.`);
    }
    const survey = await surveyCluster(context.target(), STATUS_MS);
    const cluster = survey.firstStatus;
    const answers = await validatorsOf(survey);
    const { source, successors, absent } = closedLedger(answers, cluster, genesis);
    const nodes = context.flags.nodes ?? addressesOf(successors, cluster, genesis);
    if (!nodes.has(source.status.node_id)) {
      throw new CliError("usage", `--nodes must include ${source.status.node_id}, which passes the entries on.`);
    }
    const ledgerEnd = await verifiedEnd(source, genesis);
    const missing = missingEntries(await earlierEntries(genesis, answers), [...nodes.keys()]);
    const continued = { genesis, ledgerEnd, runsIn: cluster.cluster_id, operator };
    const successor = writeGenesis(directory, genesis.cluster, nodes, continued);
    const { copied, failed } = carryFiles(dir, directory);
    const written = {
      cluster_id: successor.clusterId,
      genesis: join(directory, GENESIS_FILE),
      predecessor: genesis.clusterId,
      cut: { sequence: ledgerEnd.sequence, batch: ledgerEnd.batch, chain_hash: ledgerEnd.chainHash },
      nodes: successor.nodes.map((node) => ({ node, secrets: join(directory, secretsFile(node)) })),
      absent,
      missing: missing.map(({ from, to }) => ({ from, to })),
      copied,
    };
    const uncopied = failed.length === 0 ? [] : [`Copy these files from ${dir} to ${directory}: ${failed.join(", ")}.`];
    const outside = absent.filter((node) => !cluster.members.some((member) => member.node_id === node));
    const warnings = [
      ...missing.map((each) => missingWarning(each, absent, successor.nodes)),
      ...lossWarnings(ledgerEnd, absent, answers, outside, missing),
      ...uncopied,
    ];
    context.process.stderr.write(warnings.map((warning) => `warning: ${printable(warning)}\n`).join(""));
    const lines = [
      `The ledger goes on with entry ${ledgerEnd.sequence + 1} once its validators restart with their new keys:`,
      ...written.nodes.map(
        ({ node, secrets }) => `  ${node}: --genesis ${shellWord(written.genesis)} --secrets ${shellWord(secrets)}`,
      ),
      ...memberSteps(successor.nodes, answers, cluster),
      `A node looks for ${tlsFileName("NODE")}, ${ACCESS_FILE} and ${SQS_KEY_FILE} beside its secrets file, so keep them together.`,
      ...(copied.length === 0 ? [] : [`${directory} has copies of ${copied.join(", ")}. Use it in place of ${dir}.`]),
      `Give the new ${GENESIS_FILE} to everyone who verifies. Earlier receipts verify with the earlier file, so keep that.`,
      `Keep the new ${secretsFile("operator")} off the nodes, and take a backup.`,
      "",
    ];
    context.print(written, lines.map(printable).join("\n"));
  },
});

/**
 * Warns about every node that may have entries beyond the point at which the old ledger is ended.
 *
 * @param outside the nodes that did not answer, and were removed or have not joined since a restore or recovery
 */
export function lossWarnings(
  ledgerEnd: LedgerEnd,
  absent: readonly string[],
  answers: readonly Validator[],
  outside: readonly string[] = [],
  missing: readonly EntryRange[] = [],
): string[] {
  const kept =
    missing.length > 0
      ? `The new ledger goes on after entry ${ledgerEnd.sequence}, without ${rangesText(missing)}.`
      : `The new ledger keeps ${ledgerEnd.sequence === 0 ? "no entries" : `the entries up to ${ledgerEnd.sequence}`}.`;
  const unproven = answers
    .filter(({ status }) => status.sequence > ledgerEnd.sequence)
    .map(({ status }) => `${kept} ${status.node_id} lists entries up to ${status.sequence}, but has not proven them.`);
  const down = absent.filter((node) => !outside.includes(node));
  const startable =
    `${kept} ${down.join(", ")} did not answer for the ledger, and may have later entries. If such a node still has its ` +
    "data, start it with its usual --genesis and --secrets, and run this again before any node gets the new keys.";
  const gone =
    `${kept} The cluster does not have ${outside.join(", ")}, whose old data may have later entries. Never start a node ` +
    'from that data, which could revive a former cluster. To read its entries, run "mufakat recover" on a copy of the ' +
    'data directory, and "mufakat ledger export" on the result.';
  return [...(down.length > 0 ? [startable] : []), ...(outside.length > 0 ? [gone] : []), ...unproven];
}

/** @param absent the nodes that did not answer the query for their ledger status */
function missingWarning(missing: EarlierEntries, absent: readonly string[], successors: readonly string[]): string {
  const entries = rangesText([missing]);
  const effect = "Without them, the new ledger cannot serve them, and a retry of one of them is appended again.";
  if (missing.holders.length > 0) {
    return `No new validator has ${entries}: run this again with ${missing.holders.join(" or ")} in --nodes. ${effect}`;
  }
  const elsewhere = absent.length === 0 ? "An earlier backup may" : `${absent.join(", ")} may, and so may a backup`;
  const awaited = absent.filter((node) => successors.includes(node)).join(", ");
  const wait = ` Submits that name their client are refused while ${awaited} is in the cluster and does not run with the new keys.`;
  return `No node that answered has ${entries}. ${elsewhere}. ${effect}${awaited === "" ? "" : wait}`;
}

/** The advice about nodes that are cluster members but not validators, or validators but not members. */
function memberSteps(validators: readonly string[], answers: readonly Validator[], cluster: ClusterStatus): string[] {
  const outside = validators.filter((node) => !cluster.members.some((member) => member.node_id === node));
  const former = answers.map(({ status }) => status.node_id).filter((node) => !validators.includes(node));
  const needed = "The ledger waits for a quorum of its validators.";
  return [
    ...(outside.length === 0 ? [] : [`Start ${outside.join(", ")} with an empty data directory and --join. ${needed}`]),
    ...(former.length === 0
      ? []
      : [`Restart ${former.join(", ")} without --genesis and --secrets. Under TLS, give --tls instead.`]),
  ];
}

function addressesOf(
  nodes: readonly string[],
  { members }: ClusterStatus,
  genesis: LedgerGenesis,
): Map<string, HostPort> {
  return new Map(
    nodes.map((node) => {
      const address =
        members.find((member) => member.node_id === node)?.peer_address ??
        genesis.addresses[genesis.nodes.indexOf(node)];
      if (address === undefined) throw new CliError("usage", `${node} has not joined yet: start it, or give --nodes.`);
      return [node, parseHostPort(address, "peer_address")];
    }),
  );
}
