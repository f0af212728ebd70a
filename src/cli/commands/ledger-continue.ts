/** `ledger continue`: writes the successor of a ledger that can never reach a quorum again. */
import { join } from "node:path";
import type { Output } from "../../client/operations.ts";
import type { HostPort } from "../../kernel/addresses.ts";
import { CONTINUITY_LEVEL } from "../../kernel/feature-level.ts";
import { limits } from "../../kernel/limits.ts";
import {
  type Cut,
  GENESIS_FILE,
  hasGenesis,
  keysAlready,
  type LedgerGenesis,
  readGenesis,
  readSecrets,
  secretsFile,
  writeGenesis,
} from "../../server/ledger/genesis.ts";
import { LedgerCopy } from "../../server/ledger/ledger-copy.ts";
import { CLOSED } from "../../server/ledger/silence.ts";
import { NotProvenError } from "../../server/ledger/verify-text.ts";
import { callNode, nodeCaller, type NodeTarget } from "../../server/outgoing/node-client.ts";
import { parseHostPort, parsePeers } from "../../settings/addresses.ts";
import { checkWorkingDirectory } from "../../settings/working-directory.ts";
import { shellWord } from "../../text/shell-word.ts";
import { CliError } from "../support/cli-error.ts";
import { chooseNode } from "../support/cluster/choose-node.ts";
import { callCluster, type ClusterStatus, memberTarget, queryStatus } from "../support/cluster/cluster-client.ts";
import { clientCommand } from "../support/definition/client-command.ts";
import { optionalFlag, textFlag } from "../support/definition/flags.ts";
import { printable } from "../support/streams/output.ts";

const STATUS_MS = 10_000;

export interface Validator {
  readonly target: NodeTarget;
  readonly status: Output<"ledger.status">;
}

export const continueCommand = clientCommand({
  brief: "Continue a closed ledger under a new genesis",
  details: [
    "Use it after a restore or recovery, or when too few validators can ever sign again. It verifies the longest " +
      "ledger among the running nodes, and writes new keys and a genesis file that continues it. The cluster " +
      "changes only when you restart each validator with those files.",
  ],
  json: "{cluster_id, genesis, predecessor, cut: {sequence, batch, chain_hash}, nodes: [{node, secrets}]}",
  exitCodes:
    "0 written, 1 the ledger is not closed, 65 it does not verify, 69 cluster unavailable, 78 wrong keys or DIR has keys",
  args: [{ brief: "Directory for the new keys", placeholder: "DIR" }],
  flags: {
    dir: textFlag(`Directory with the closed ledger's ${GENESIS_FILE} (default .mufakat)`, "KEYS"),
    operator: textFlag(`Its operator's key (default KEYS/${secretsFile("operator")})`, "FILE"),
    nodes: optionalFlag("New validators: node1=HOST:PEERPORT,… (default: the same nodes)", "LIST", (input) =>
      parsePeers({ text: input, source: "--nodes" }),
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
    const first = await chooseNode(context.target());
    const cluster = await queryStatus(first, STATUS_MS);
    if ((cluster.feature_level?.current ?? 0) < CONTINUITY_LEVEL) {
      throw new CliError(
        "refused",
        `this needs feature level ${CONTINUITY_LEVEL}: upgrade all nodes, and remove --hold-level.`,
      );
    }
    const source = longestClosed(await validatorsOf(first, cluster), genesis);
    const nodes = context.flags.nodes ?? sameNodes(source, cluster, genesis);
    if (!nodes.has(source.status.node_id)) {
      throw new CliError("usage", `--nodes must include ${source.status.node_id}, which passes the entries on.`);
    }
    const cut = await verifiedEnd(source, genesis);
    const successor = writeGenesis(directory, genesis.cluster, nodes, {
      genesis,
      cut,
      runsIn: cluster.cluster_id,
      operator,
    });
    const written = {
      cluster_id: successor.clusterId,
      genesis: join(directory, GENESIS_FILE),
      predecessor: genesis.clusterId,
      cut: { sequence: cut.sequence, batch: cut.batch, chain_hash: cut.chainHash },
      nodes: successor.nodes.map((node) => ({ node, secrets: join(directory, secretsFile(node)) })),
    };
    const lines = [
      `The ledger goes on with entry ${cut.sequence + 1} once its validators restart with their new keys:`,
      ...written.nodes.map(
        ({ node, secrets }) => `  ${node}: --genesis ${shellWord(written.genesis)} --secrets ${shellWord(secrets)}`,
      ),
      `Give the new ${GENESIS_FILE} to everyone who verifies. Earlier receipts verify with the earlier file.`,
      `Keep the new ${secretsFile("operator")} off the nodes, and take a backup.`,
      "",
    ];
    context.print(written, lines.map(printable).join("\n"));
  },
});

/** The members that answer as validators. */
async function validatorsOf(first: NodeTarget, cluster: ClusterStatus): Promise<Validator[]> {
  const targets = cluster.members.flatMap((member) => memberTarget(first, cluster, member) ?? []);
  const answers = await Promise.allSettled(
    targets.map(async (target) => ({
      target,
      status: await callNode(target, "ledger.status", {}, { timeoutMs: STATUS_MS }),
    })),
  );
  return answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
}

/** A validator that does not answer may still sign, so only those count that say that they do not, or are convicted. */
export function longestClosed(validators: readonly Validator[], genesis: LedgerGenesis): Validator {
  if (validators.length === 0) {
    throw new CliError("no_ledger", "no validator answers: start the nodes with their usual --genesis and --secrets.");
  }
  const other = validators.find(({ status }) => status.cluster_id !== genesis.clusterId);
  if (other !== undefined) {
    throw new CliError(
      "configuration",
      `${other.status.node_id} runs under another genesis file, with the cluster id ${other.status.cluster_id}.`,
    );
  }
  const longest = validators.reduce((a, b) => (b.status.batch > a.status.batch ? b : a));
  const { validators: names, quorum_size: quorum, notices } = longest.status;
  const lost = validators.flatMap(({ status }) => [
    ...status.byzantine_nodes,
    ...(status.signs ? [] : [status.node_id]),
  ]);
  const left = names.filter((name) => !lost.includes(name));
  if (notices.some((notice) => notice.startsWith(CLOSED)) || left.length < quorum) return longest;
  throw new CliError(
    "refused",
    "the ledger is not closed, and a quorum of its validators may still sign: start those that are down.",
  );
}

function sameNodes({ status }: Validator, { members }: ClusterStatus, genesis: LedgerGenesis): Map<string, HostPort> {
  return new Map(
    status.validators.map((node) => {
      const address =
        members.find((member) => member.node_id === node)?.peer_address ??
        genesis.addresses[genesis.nodes.indexOf(node)];
      if (address === undefined) throw new CliError("usage", `${node} has not joined yet: start it, or give --nodes.`);
      return [node, parseHostPort(address, "peer_address")];
    }),
  );
}

/** Reads and verifies the whole ledger, as every new validator will. */
async function verifiedEnd({ target, status }: Validator, genesis: LedgerGenesis): Promise<Cut> {
  const caller = nodeCaller(target);
  const copy = new LedgerCopy(genesis, undefined);
  try {
    for (let from: number | undefined = 1; from !== undefined;) {
      const page: Output<"ledger.batches"> = await callCluster(caller, "ledger.batches", {
        from,
        limit: limits.maxListedBatches,
      });
      for (const batch of page.batches) copy.add(copy.read(batch));
      from = page.next;
    }
    copy.finish();
    return copy.end;
  } catch (error) {
    throw error instanceof NotProvenError
      ? new CliError("not_proven", `the ledger of ${status.node_id} is not valid: ${error.message}`)
      : error;
  } finally {
    await caller.close();
  }
}
