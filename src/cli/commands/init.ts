import { existsSync } from "node:fs";
import { join } from "node:path";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { TOKEN_FILE, writeFirstToken } from "../../node/server/plumbing/access/first-token.ts";
import {
  ACCESS_FILE,
  DEFAULT_CLUSTER_NAME,
  SQS_KEY_FILE,
  tlsFileName,
  secretsFile,
} from "../../node/server/plumbing/base/configuration.ts";
import {
  GENESIS_FILE,
  hasGenesis,
  type LedgerGenesis,
  readGenesis,
  writeGenesis,
} from "../../node/server/features/ledger/genesis.ts";
import { CREATED } from "../../node/server/features/ledger/key-use.ts";
import { writeSqsKey } from "../../node/server/features/sqs/key.ts";
import {
  CA_FILE,
  CA_KEY_FILE,
  type NodeHosts,
  writeCertificates,
  writing,
} from "../../node/server/plumbing/tls/key-directory.ts";
import { readNodeCertificate } from "../../node/server/plumbing/tls/node-certificate.ts";
import { certificateFlags, warnOfDays } from "./certs.ts";
import {
  chosenStatefulSet,
  kubernetesFlags,
  peerAddresses,
  podDnsNames,
  podHost,
  podNames,
  type StatefulSet,
} from "./certs/stateful-set.ts";
import { parsePeers, splitList } from "../../node/settings/addresses.ts";
import { checkWorkingDirectory } from "../../node/settings/working-directory.ts";
import { CliError } from "../support/cli-error.ts";
import { integerBetween, nameFlag, optionalFlag, switchFlag } from "../support/definition/flags.ts";
import type { HostPort } from "../../api/text/addresses.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { printable, programName } from "../support/streams/output.ts";
import { command } from "../support/definition/command.ts";
import { keptKeyWarnings } from "../../node/server/features/ledger/kept-keys.ts";

const DEFAULT_REPLICAS = 3;

export const initCommand = command({
  brief: "Generate a cluster's keys, certificates and first token",
  details: [
    "Every node needs genesis.json and access.json, and only its own NODE.secrets.json and NODE.tls.pem. " +
      "For SQS clients it also needs sqs.key. " +
      "Clients need ca.pem. Keep ca.key, admin.token and operator.secrets.json off the nodes.",
    "The nodes become the ledger's first validators. Four tolerate one Byzantine node, and seven tolerate two.",
    `Give either --nodes or --kubernetes. The latter issues certificates for all ${limits.maxNodes} possible pods, so that growing needs no new keys.`,
  ],
  json: "{cluster_id, genesis, ca, ca_key, access, sqs_key, admin_token, nodes: [{node, secrets, tls}]}",
  exitCodes: "0 success, 78 keys already exist or DIR cannot be written",
  args: [{ brief: "Output directory", placeholder: "DIR" }],
  flags: {
    nodes: optionalFlag("Initial members: node1=HOST:PEERPORT,…", "LIST", (input) =>
      parsePeers({ text: input, source: "--nodes" }),
    ),
    ...kubernetesFlags,
    replicas: optionalFlag(
      `Number of initial members, with --kubernetes (default ${DEFAULT_REPLICAS})`,
      "N",
      integerBetween("--replicas", 1, limits.maxNodes),
    ),
    cluster: nameFlag("--cluster", "Name of the cluster (default mufakat)", "NAME"),
    ...certificateFlags,
    ifMissing: switchFlag("Keep existing keys if they are for the same nodes, and add missing files"),
  },
  async run(context, directory) {
    const { nodes, replicas, cluster: name = DEFAULT_CLUSTER_NAME, names = "", days, ifMissing } = context.flags;
    const set = chosenStatefulSet(context.flags);
    const members = chooseInitialMembers(nodes, set, replicas);
    checkWorkingDirectory(directory);
    const isThere = ifMissing && hasGenesis(directory);
    const genesis = isThere ? readOwnGenesis(directory, [...members.keys()]) : writeGenesis(directory, name, members);
    if (set !== undefined) refuseOtherNames(directory, set);
    const certified = set === undefined ? members : possiblePods(set);
    await writeCertificates(directory, genesis.cluster, certified, { names: splitList(names), days });
    if (![ACCESS_FILE, TOKEN_FILE].some((file) => existsSync(join(directory, file)))) {
      writing(directory, () => writeFirstToken(directory));
    }
    const sqsKey = join(directory, SQS_KEY_FILE);
    if (!existsSync(sqsKey)) writing(directory, () => writeSqsKey(sqsKey));
    warnOfDays(context, days);
    const wanted = { ...context.flags, names: splitList(names) };
    if (isThere) keptKeyWarnings(directory, genesis, certified, wanted).forEach(context.warn);
    const written = listWrittenKeys(directory, genesis);
    const program = programName(context);
    context.print(
      written,
      set === undefined
        ? formatNextSteps(written, program)
        : formatKubernetesSteps(directory, set, members.size, program),
    );
  },
});

function chooseInitialMembers(
  nodes: ReadonlyMap<string, HostPort> | undefined,
  set: StatefulSet | undefined,
  replicas: number | undefined,
): ReadonlyMap<string, HostPort> {
  if (set !== undefined && nodes !== undefined) throw new CliError("usage", "give --nodes or --kubernetes, not both.");
  if (set !== undefined) return peerAddresses(set, replicas ?? DEFAULT_REPLICAS);
  if (replicas !== undefined) throw new CliError("usage", "--replicas needs --kubernetes.");
  if (nodes === undefined)
    throw new CliError("usage", "--nodes needs a value, unless you give --kubernetes; see --help.");
  return nodes;
}

function possiblePods(set: StatefulSet): Map<string, NodeHosts> {
  return new Map(
    podNames(set.name).map((pod) => [pod, { host: podHost(set.name, pod), aliases: podDnsNames(set, pod) }]),
  );
}

/**
 * Refuses existing certificates that were issued for another namespace or domain, because `--if-missing` would keep
 * them. Certificates from `--nodes` name no namespace, so they are accepted.
 */
function refuseOtherNames(directory: string, set: StatefulSet): void {
  for (const pod of podNames(set.name)) {
    const path = join(directory, tlsFileName(pod));
    if (!existsSync(path)) continue;
    const { hosts } = readNodeCertificate(path, pod);
    const missing = podDnsNames(set, pod).filter((name) => !hosts.includes(name));
    if (missing.length === 0 || !hosts.some((name) => name.startsWith(`${podHost(set.name, pod)}.`))) continue;
    throw new StartError(
      `The certificate in ${path} lacks ${missing.join(", ")}: check the namespace and --cluster-domain, or choose another directory.`,
    );
  }
}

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

function formatKubernetesSteps(
  directory: string,
  { namespace, name }: StatefulSet,
  replicas: number,
  program: string,
): string {
  // npm prints the script's name to standard output, which kubectl could not parse.
  const silent = program.replace(/^npm run /, "npm run -s ");
  const lines = [
    "Give the pods their keys:",
    `  ${silent} certs secret ${name} --dir ${shellWord(directory)} | kubectl create -n ${namespace} -f -`,
    `Then install the chart as ${name} in that namespace, with ${replicas} initial ${replicas === 1 ? "pod" : "pods"}.`,
    `Clients use https://${name}.${namespace}:8001 with ${join(directory, CA_FILE)} and a token.`,
    `Keep ${directory} safe: ${CA_KEY_FILE}, ${TOKEN_FILE} and ${secretsFile("operator")} are not in the Secret.`,
  ];
  return [...lines, ""].map(printable).join("\n");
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
