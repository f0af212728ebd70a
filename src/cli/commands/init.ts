import { existsSync } from "node:fs";
import { join } from "node:path";
import { StartError } from "../../kernel/start-error.ts";
import { TOKEN_FILE, writeFirstToken } from "../../server/access/first-token.ts";
import { ACCESS_FILE, DEFAULT_CLUSTER_NAME, SQS_KEY_FILE, tlsFileName } from "../../server/configuration.ts";
import {
  GENESIS_FILE,
  hasGenesis,
  type LedgerGenesis,
  readGenesis,
  secretsFile,
  writeGenesis,
} from "../../server/ledger/genesis.ts";
import { CREATED } from "../../server/ledger/key-use.ts";
import { writeSqsKey } from "../../server/sqs/key.ts";
import { CA_FILE, CA_KEY_FILE, writeCertificates, writing } from "../../server/tls/key-directory.ts";
import { certificateFlags, warnOfDays } from "./certs.ts";
import { parsePeers, splitList } from "../../settings/addresses.ts";
import { checkWorkingDirectory } from "../../settings/working-directory.ts";
import { nameFlag, requiredFlag, switchFlag } from "../support/definition/flags.ts";
import { shellWord } from "../../text/shell-word.ts";
import { printable, programName } from "../support/streams/output.ts";
import { command } from "../support/definition/command.ts";

export const initCommand = command({
  brief: "Generate a cluster's keys, certificates and first token",
  details: [
    "Every node needs genesis.json and access.json, and only its own NODE.secrets.json and NODE.tls.pem. " +
      "For SQS clients it also needs sqs.key. " +
      "Clients need ca.pem. Keep ca.key, admin.token and operator.secrets.json off the nodes.",
    "The nodes become the ledger's first validators. Four tolerate one Byzantine node, and " + "seven tolerate two.",
  ],
  json: "{cluster_id, genesis, ca, ca_key, access, sqs_key, admin_token, nodes: [{node, secrets, tls}]}",
  exitCodes: "0 success, 78 keys already exist or DIR cannot be written",
  args: [{ brief: "Output directory", placeholder: "DIR" }],
  flags: {
    nodes: requiredFlag("Nodes: node1=HOST:PEERPORT,…", "LIST", (input) =>
      parsePeers({ text: input, source: "--nodes" }),
    ),
    cluster: nameFlag("--cluster", "Name of the cluster (default mufakat)", "NAME"),
    ...certificateFlags,
    ifMissing: switchFlag("Keep existing keys if they are for the same nodes, and add missing files"),
  },
  async run(context, directory) {
    const { nodes: members, cluster: name = DEFAULT_CLUSTER_NAME, names = "", days, ifMissing } = context.flags;
    checkWorkingDirectory(directory);
    const isThere = ifMissing && hasGenesis(directory);
    const genesis = isThere ? readOwnGenesis(directory, [...members.keys()]) : writeGenesis(directory, name, members);
    await writeCertificates(directory, genesis.cluster, members, { names: splitList(names), days });
    if (![ACCESS_FILE, TOKEN_FILE].some((file) => existsSync(join(directory, file)))) {
      writing(directory, () => writeFirstToken(directory));
    }
    const sqsKey = join(directory, SQS_KEY_FILE);
    if (!existsSync(sqsKey)) writing(directory, () => writeSqsKey(sqsKey));
    warnOfDays(context, days);
    const written = listWrittenKeys(directory, genesis);
    context.print(written, formatNextSteps(written, programName(context.selfCommand)));
  },
});

function readOwnGenesis(directory: string, nodes: readonly string[]): LedgerGenesis {
  const genesis = readGenesis(join(directory, GENESIS_FILE));
  if (genesis.nodes.join() === nodes.join()) return genesis;
  throw new StartError(
    `The keys in ${directory} belong to ${genesis.nodes.join(", ")}: choose another directory, or change the validators with "mufakat ledger add".`,
  );
}

/** The paths of the files. A path is null if the file was moved away before a run with `--if-missing`. */
interface WrittenKeys extends Readonly<Record<"ca" | "ca_key" | "access" | "sqs_key" | "admin_token", string | null>> {
  readonly cluster_id: string;
  readonly genesis: string;
  readonly nodes: readonly { readonly node: string; readonly secrets: string; readonly tls: string | null }[];
}

function listWrittenKeys(directory: string, { clusterId, nodes }: LedgerGenesis): WrittenKeys {
  const found = (name: string): string | null => (existsSync(join(directory, name)) ? join(directory, name) : null);
  return {
    cluster_id: clusterId,
    genesis: join(directory, GENESIS_FILE),
    ca: found(CA_FILE),
    ca_key: found(CA_KEY_FILE),
    access: found(ACCESS_FILE),
    sqs_key: found(SQS_KEY_FILE),
    admin_token: found(TOKEN_FILE),
    nodes: nodes.map((node) => ({ node, secrets: join(directory, secretsFile(node)), tls: found(tlsFileName(node)) })),
  };
}

function formatNextSteps({ genesis, nodes }: WrittenKeys, program: string): string {
  const starts = nodes.map(
    ({ node, secrets }) =>
      `  ${program} serve --id ${node} --genesis ${shellWord(genesis)} --secrets ${shellWord(secrets)} …`,
  );
  const lines = [
    `Give each node ${GENESIS_FILE} and ${ACCESS_FILE}, and only its own ${secretsFile("NODE")} and ${tlsFileName("NODE")}.`,
    `To serve SQS clients that sign their requests, give each node ${SQS_KEY_FILE} too.`,
    `A cluster that was ever restored or recovered also needs ${GENESIS_FILE}${CREATED} on each node, from the first start.`,
    `Give clients ${CA_FILE}. Keep ${CA_KEY_FILE}, ${TOKEN_FILE} and ${secretsFile("operator")} off the nodes.`,
    `${genesis} lists the ledger's validators. Start each node with its own key:`,
  ];
  return [...lines, ...starts, ""].map(printable).join("\n");
}
