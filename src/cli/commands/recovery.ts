/** The two commands that create a new cluster from old state: `restore` and `recover`. */
import { resolve } from "node:path";
import { formatHostPort, type HostPort, isWildcard } from "../../api/text/addresses.ts";
import { BackupError, EncryptedBackupError } from "../../core/wal/backup-error.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { type Bootstrapped, MAX_EARLIER_TOKEN } from "../../node/offline/bootstrap-cluster.ts";
import type { LedgerExtent } from "../../node/offline/kept-ledger.ts";
import { recoverSurvivor, type Survey, surveySurvivor } from "../../node/offline/recover-survivor.ts";
import { type BackupInput, checkBackup, type ReadBackup, restoreBackup } from "../../node/offline/restore-backup.ts";
import { readGenesis } from "../../node/server/features/ledger/genesis.ts";
import { NotProvenError } from "../../node/server/features/ledger/verify-text.ts";
import { readFault, STANDARD_STREAM } from "../../api/text/read-file.ts";
import type { CliContext } from "../context.ts";
import { DrainableInput } from "../support/streams/drainable-input.ts";
import { openInput, readChunks } from "../support/streams/input.ts";
import { CliError } from "../support/cli-error.ts";
import { listenAddress } from "../../node/settings/addresses.ts";
import { loadSettings } from "../../node/settings/load-settings.ts";
import { checkWorkingDirectory } from "../../node/settings/working-directory.ts";
import type { Environment } from "../../node/settings/settings.ts";
import { exitCode } from "../support/exit-code.ts";
import { nameFlag, optionalFlag, switchFlag, textFlag } from "../support/definition/flags.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { plain, printable, programName, progressBar } from "../support/streams/output.ts";
import { dataDirectoryOf, readNodeId } from "../../node/settings/node-configuration.ts";
import { command, type FlagValues, warnOfUnused } from "../support/definition/command.ts";
import { type ReplicaCount, replicaCountOf } from "../../core/kernel/replica-count.ts";
import { decrypt } from "../support/age/decrypt.ts";
import { readIdentities } from "../support/age/key-files.ts";

/** Flags of the commands that create a data directory. They mean the same as for `serve`. */
const dataFlags = {
  id: nameFlag("--id", "Name of the node (default node1)", "ID"),
  data: textFlag("Data directory (default .mufakat/ID)", "DIR"),
};

const tokensAboveFlag = optionalFlag(
  "Issue only fencing tokens and message numbers above this one; needed only if clocks are wrong",
  "N",
  parseToken,
);

const keepAccessTokensFlag = switchFlag(
  "Keep the clients' tokens, even those revoked later, instead of printing a new admin token",
);

function parseToken(input: string): number {
  const token = /^\d{1,16}$/.test(input) ? Number(input) : Number.NaN;
  if (token <= MAX_EARLIER_TOKEN) return token;
  throw new StartError(`--tokens-above must be a whole number up to ${MAX_EARLIER_TOKEN}, not "${input}".`);
}

interface NewNode {
  readonly nodeId: string;
  readonly dataDirectory: string;
  readonly listen: HostPort;
}

/** Resolves the node id, absolute data directory and client address as `serve` would. @throws {StartError} */
function nodeAndData(flags: FlagValues<typeof dataFlags>, environment: Environment): NewNode {
  const { settings } = loadSettings("serve", flags, environment);
  const nodeId = readNodeId(settings);
  const data = dataDirectoryOf(settings);
  checkWorkingDirectory(data);
  return { nodeId, dataDirectory: resolve(data), listen: listenAddress(settings.find("listen")) };
}

/**
 * Reads the queues' replica count from the flag, the environment or the configuration file, as `serve` would.
 *
 * @throws {StartError}
 */
function chosenReplicas(queueReplicas: string | undefined, environment: Environment): ReplicaCount | undefined {
  const chosen = loadSettings("serve", { queueReplicas }, environment).settings.value("queueReplicas");
  return chosen === undefined ? undefined : replicaCountOf(chosen);
}

/** Describes a new cluster and the commands that start its nodes. @param program see {@link programName} */
function bootstrappedText(bootstrapped: Bootstrapped, listen: HostPort, program: string): string {
  const { path, identity, generation, tokenFloor, unnoted, adminToken, queueReplicas } = bootstrapped;
  const ledger = ledgerLines(bootstrapped);
  const { clusterName, clusterId, nodeId } = identity;
  const command = (id: string, data: string, ...more: string[]): string =>
    `  ${program} serve ${["--id", id, "--cluster", clusterName, "--data", data, "--listen", ...more].map(shellWord).join(" ")}`;
  const first = isWildcard(listen.host) ? `HOST:${listen.port}` : formatHostPort(listen);
  return [
    `cluster   ${clusterName}, with a new id ${clusterId}: nodes of the old one are refused`,
    `tokens    generation ${generation}: new tokens start above ${tokenFloor}, which no old token exceeds`,
    ...(unnoted === undefined ? [] : [unsavedFloorWarning(unnoted)]),
    ...(adminToken === undefined
      ? []
      : ["access    all client tokens are void. This new admin token is not shown again:", `          ${adminToken}`]),
    ...ledger,
    queueReplicas === "all"
      ? "replicas  all: every node that joins gets every queue"
      : `replicas  ${queueReplicas} of each queue, once that many nodes have joined`,
    `data      ${path}`,
    "",
    `If the nodes had settings for ${ledger.length > 0 ? "TLS, tokens or the ledger" : "TLS or tokens"}, add them to the commands below.`,
    `With tokens, --join needs ${adminToken === undefined ? "an admin" : "the new"} token in MUFAKAT_TOKEN. Under TLS, it needs https://.`,
    "The cluster has one node. Start it:",
    command(nodeId, path, formatHostPort(listen)),
    "Then start the others, each with its own empty --data:",
    command(nodeId === "node2" ? "node1" : "node2", "DIR", "HOST:PORT", "--join", `http://${first}`),
    "",
  ]
    .map(printable)
    .join("\n");
}

/** What a restore or recovery does to the ledger. */
function ledgerLines({ ledger, mayHaveHadLedger }: Bootstrapped | Survey): string[] {
  const effect = "the old keys sign nothing more, and earlier receipts stay valid";
  const next = '          once the nodes run, "mufakat ledger continue" writes the keys with which it goes on';
  if (ledger === undefined) {
    if (!mayHaveHadLedger) return [];
    return [
      `ledger    closed, if the cluster had one: ${effect}`,
      "          the new cluster has none of its entries",
      next,
    ];
  }
  const { batches, certified } = ledger;
  const unproven = certified < batches ? `; those after batch ${certified} have no proof here` : "";
  return [
    `ledger    closed: ${effect}`,
    `          a node with --genesis and --secrets serves the entries up to batch ${batches}${unproven}`,
    next,
  ];
}

function ledgerJson(ledger: LedgerExtent | undefined): object {
  return { closed: true, batches: ledger?.batches ?? 0, proven_batches: ledger?.certified ?? 0 };
}

function unsavedFloorWarning(code: string): string {
  return (
    `          the token floor could not be saved next to the old state (${code}): if you use that state again ` +
    "and doubt the clock, pass the largest token that your resources have seen as --tokens-above"
  );
}

function countsText({ locks, semaphores, sessions, fences, holds }: Bootstrapped["counts"]): string {
  return listCounts({ lock: locks, semaphore: semaphores, hold: holds, session: sessions, fence: fences });
}

function backlogLines({ messages, jobs, stores, keys }: ReadBackup["backlog"]): string[] {
  const queues = `queues    ${listCounts({ message: messages, job: jobs })}`;
  return stores === 0 ? [queues] : [queues, `stores    ${listCounts({ store: stores, key: keys })}`];
}

function listCounts(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([name, count]) => `${count} ${name}${count === 1 ? "" : "s"}`)
    .join(", ");
}

function bootstrappedJson({
  path,
  identity,
  generation,
  tokenFloor,
  point,
  counts,
  adminToken,
  ledger,
}: Bootstrapped): object {
  return {
    cluster: identity.clusterName,
    cluster_id: identity.clusterId,
    node_id: identity.nodeId,
    data: path,
    generation,
    token_floor: tokenFloor,
    ...(adminToken !== undefined && { admin_token: adminToken }),
    last_index: point.index,
    last_term: point.term,
    ledger: ledgerJson(ledger),
    ...counts,
  };
}

/** The advice to append to a backup error whose own message gives none, by error code. */
const remedies: Readonly<Record<BackupError["code"], string>> = {
  damaged_backup: ": restore another backup",
  not_a_backup: ': pass a file that "mufakat backup" wrote',
  foreign_backup: ": check the file and --genesis",
  other_format: "",
  wrong_key: "",
  partial_backup: ": take another backup",
};

export const restoreCommand = command({
  brief: "Create a new cluster from a backup",
  details: [
    "Verifies the backup, then creates a one-node cluster in an empty data directory. Locks and sessions keep " +
      "their remaining lease time. Changes after the backup are lost, but new fencing tokens and message ids " +
      "exceed all that the old cluster issued. The ledger keeps its entries, and is closed until " +
      '"mufakat ledger continue". An interrupted restore can be run again.',
  ],
  json:
    "{cluster, cluster_id, node_id, data, generation, token_floor, last_index, last_term, locks, semaphores, " +
    "holds, waiters, sessions, fences, ledger: {closed, batches, proven_batches}, messages, jobs, stores, keys, taken_at, version, audit_logs, warnings}, and " +
    "admin_token if client tokens were revoked; with --check, {valid, ledger: {cluster_id, sequence, batches} or null, …}",
  exitCodes:
    "0 restored or valid, 65 not a valid backup for this version, the wrong key, or with --check only a part of one, 78 --data is not empty, in use or on a full disk",
  args: [{ brief: 'File written by "mufakat backup", or - for standard input', placeholder: "FILE" }],
  flags: {
    check: switchFlag("Only verify the checksums, the state and the ledger's signatures; write nothing"),
    identity: textFlag('Decrypt with the secret keys in this file, as "age-keygen" writes it', "FILE"),
    genesis: textFlag("Refuse the backup unless it has the ledger of this genesis file", "FILE"),
    ledger: textFlag('Output of "mufakat ledger export", for a backup without a ledger; needs --genesis', "FILE"),
    ...dataFlags,
    cluster: nameFlag("--cluster", "Name of the new cluster (default: unchanged)", "NAME"),
    queueReplicas: optionalFlag(
      "Replication factor of queues: 3, 5 or all (default: as in the backup's cluster)",
      "N",
      (input) => chosenReplicas(input, {}),
    ),
    tokensAbove: tokensAboveFlag,
    keepAccessTokens: keepAccessTokensFlag,
    sendWebhooks: switchFlag("Do not pause the queues that push to webhooks, because this is no rehearsal"),
  },
  async run(context, file) {
    const { check, cluster: clusterName, tokensAbove, keepAccessTokens, genesis, ledger } = context.flags;
    if (ledger !== undefined && genesis === undefined) throw new CliError("usage", "--ledger needs --genesis.");
    const input = file === STANDARD_STREAM ? new DrainableInput(context.input()) : undefined;
    const bar = progressBar(context.process.stderr, "bytes");
    try {
      const source: BackupInput = {
        file,
        input: await decrypted(context, file, input, context.flags.identity),
        genesis: genesis === undefined ? undefined : readGenesis(genesis),
        exported: ledger === undefined ? undefined : readExport(context, ledger),
      };
      if (check) {
        warnOfUnused(
          context,
          ["id", "data", "cluster", "queueReplicas", "tokensAbove", "keepAccessTokens", "sendWebhooks"],
          "with --check",
        );
        const checked = await checkBackup(source, bar.update);
        bar.end();
        return context.print(checkedJson(checked), checkedText(checked));
      }
      const { nodeId, dataDirectory, listen } = nodeAndData(context.flags, context.environment);
      const { queueReplicas, sendWebhooks } = context.flags;
      const configuredReplicas = chosenReplicas(undefined, context.environment);
      const choices = { clusterName, queueReplicas, configuredReplicas, tokensAbove, keepAccessTokens, sendWebhooks };
      const restored = await restoreBackup({ ...source, dataDirectory, nodeId, ...choices }, bar.update);
      bar.end();
      const { backup, counts, point, audited, auditPath } = restored;
      const takenAt = new Date(backup.wallMs).toISOString();
      const text = `restored  ${countsText(counts)}, as of ${takenAt}, entry ${point.index} of term ${point.term}\n`;
      const audit =
        audited.length === 0 ? "" : plain`audit     the logs of ${audited.join(", ")} are in ${auditPath}\n`;
      context.print(
        {
          ...bootstrappedJson(restored),
          ...restored.backlog,
          taken_at: takenAt,
          version: backup.version,
          audit_logs: audited,
          warnings: restored.warnings,
        },
        text +
          `${backlogLines(restored.backlog).join("\n")}\n` +
          audit +
          warningsText(restored.warnings) +
          bootstrappedText(restored, listen, programName(context)),
      );
    } catch (error) {
      bar.end();
      await input?.drain();
      if (error instanceof NotProvenError) throw new CliError("not_proven", `--ledger ${ledger}: ${error.message}`);
      if (!(error instanceof BackupError)) throw error;
      const name = input === undefined ? file : "standard input";
      const remedy =
        error instanceof EncryptedBackupError ? ": give its key with --identity FILE" : remedies[error.code];
      throw new CliError(error.code, `${name} ${error.message}; nothing was changed${remedy}.`);
    }
  },
});

/** The bytes of the backup, decrypted if `identity` is given, or undefined if the file can be read as it is. */
async function decrypted(
  context: CliContext,
  file: string,
  input: DrainableInput | undefined,
  identity: string | undefined,
): Promise<AsyncIterable<Uint8Array> | undefined> {
  if (identity === undefined) return input;
  if (identity === STANDARD_STREAM && input !== undefined) {
    throw new CliError("usage", "the backup and --identity cannot both come from standard input.");
  }
  const { decrypter, warnings } = await readIdentities(identity);
  for (const warning of warnings) context.process.stderr.write(plain`mufakat: warning: ${warning}.\n`);
  return decrypt(input ?? readChunks(context, file), decrypter);
}

async function* readExport(context: CliContext, file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* openInput(context, file, "--ledger");
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new CliError("usage", `--ledger ${file} cannot be read: ${readFault(error)}.`);
  }
}

function checkedJson({ head, snapshot, machine, backlog, ledger, audited, warnings }: ReadBackup): object {
  return {
    valid: true,
    cluster: head.clusterName,
    cluster_id: head.clusterId,
    last_index: snapshot.index,
    last_term: snapshot.term,
    ...machine.locks.counts,
    ...backlog,
    ledger:
      ledger === undefined
        ? null
        : { cluster_id: ledger.clusterId, sequence: ledger.sequence, batches: ledger.batches },
    audit_logs: audited,
    taken_at: new Date(head.wallMs).toISOString(),
    version: head.version,
    warnings,
  };
}

function checkedText({ head, machine, shards, backlog, ledger, audited, warnings }: ReadBackup): string {
  const lines = [
    `valid     backup of cluster ${head.clusterName}, as of ${new Date(head.wallMs).toISOString()}, by release ${head.version}`,
    `has       ${countsText(machine.locks.counts)}, ${shards.length} queue shards`,
    ...backlogLines(backlog),
    `ledger    ${ledger === undefined ? "none" : `up to entry ${ledger.sequence}, under the genesis ${ledger.clusterId}`}`,
    `audit     ${audited.length === 0 ? "none" : `the logs of ${audited.join(", ")}`}`,
    "",
  ];
  return lines.map(printable).join("\n") + warningsText(warnings);
}

function warningsText(warnings: readonly string[]): string {
  return warnings.map((warning) => `warning   ${printable(warning)}\n`).join("");
}

const LOSS =
  "Acknowledged operations that had not reached this node are lost, and there is no way to list them.\n" +
  "If several nodes survived, use the one with the highest term, then the highest index.\n" +
  "If you can still bring back a majority, do that instead: it loses nothing.\n";

export const recoverCommand = command({
  brief: "Rebuild a cluster from one node after losing the majority (disaster recovery)",
  details: [
    "Creates a one-node cluster from a stopped node's snapshot and log. The old files are kept in " +
      "DIR.before-recovery, or in DIR/before-recovery if DIR is a mount point or its parent is read-only. There a " +
      "file named tokens records the new token floor. Without --accept-loss it " +
      "only reports what the node has. The ledger keeps this node's entries and is closed: its keys sign " +
      "nothing more. An interrupted recovery can be run again.",
    LOSS,
  ],
  json:
    'like "mufakat restore", with {recovered, old_data} in place of {messages, jobs, stores, keys, taken_at, version}; without ' +
    "--accept-loss, {recovered: false, last_index, last_term, is_damaged, warnings, …}",
  exitCodes: "0 recovered, 1 --accept-loss is missing, 78 --data is in use, damaged or missing",
  flags: {
    fromSurvivor: switchFlag("Required: confirms that the majority is permanently lost"),
    ...dataFlags,
    acceptLoss: switchFlag("Recover even though acknowledged operations may be lost"),
    tokensAbove: tokensAboveFlag,
    keepAccessTokens: keepAccessTokensFlag,
  },
  async run(context) {
    const { fromSurvivor, acceptLoss, tokensAbove, keepAccessTokens } = context.flags;
    if (!fromSurvivor) {
      throw new CliError("usage", "--from-survivor is missing: it is the only recovery mode.");
    }
    const { dataDirectory, listen } = nodeAndData(context.flags, context.environment);
    const bar = progressBar(context.process.stderr, "entries");
    try {
      if (!acceptLoss) {
        const survey = surveySurvivor(dataDirectory, bar.update);
        bar.end();
        context.print(
          { recovered: false, ...surveyJson(survey), warnings: surveyWarnings(survey) },
          surveyText(survey),
        );
        context.process.exitCode = exitCode.failure;
        return;
      }
      const recovered = await recoverSurvivor(dataDirectory, bar.update, { tokensAbove, keepAccessTokens });
      bar.end();
      const { keptAt, point, counts, shards } = recovered;
      const { index, term } = point;
      const text =
        `recovered ${countsText(counts)}, as of entry ${index} of term ${term}\n` +
        shards.filter(mayBeOutdated).map(shardText).join("") +
        plain`old data  ${keptAt}\n`;
      const asJson = { recovered: true, ...bootstrappedJson(recovered), old_data: keptAt, warnings: [] };
      context.print(asJson, text + bootstrappedText(recovered, listen, programName(context)) + LOSS);
    } finally {
      bar.end();
    }
  },
});

function surveyWarnings({ shortage }: Survey): readonly string[] {
  if (shortage === undefined) return [];
  const needed = Math.ceil(shortage.neededBytes / 2 ** 20);
  const free = Math.floor(shortage.freeBytes / 2 ** 20);
  return [
    `the recovery needs about ${needed} MiB beside the old files, and the disk has ${free} MiB: free some space first`,
  ];
}

function surveyText(survey: Survey): string {
  const { path, nodeId, clusterName, last, missing, counts, shards } = survey;
  const ledger = ledgerLines(survey);
  const lacks =
    missing === undefined
      ? ""
      : `lacks     entries that it had acknowledged${untilText(missing.index)}: its log was damaged and has not been repaired\n`;
  return (
    plain`survivor  ${nodeId} of cluster ${clusterName}, in ${path}\n` +
    `has       ${countsText(counts)}, as of entry ${last.index} of term ${last.term}\n${lacks}${shards.map(shardText).join("")}` +
    warningsText(surveyWarnings(survey)) +
    (ledger.length === 0 ? "" : `\nA recovery would leave this:\n${ledger.join("\n")}\n`) +
    `\n${LOSS}\n` +
    "Nothing was changed. With --accept-loss this node becomes a new cluster.\n"
  );
}

function isLost({ last, isMember }: Survey["shards"][number]): boolean {
  return last.index === 0 && !isMember;
}

function mayBeOutdated({ isMember, belongsElsewhere }: Survey["shards"][number]): boolean {
  return !isMember || belongsElsewhere === true;
}

function shardText(shard: Survey["shards"][number]): string {
  const { group, last, missing } = shard;
  if (isLost(shard)) return `group ${group}   lost: this node has no replica, so its queues and stores start empty\n`;
  const lacks = missing === undefined ? "" : `; it lacks entries that it had acknowledged${untilText(missing.index)}`;
  const where = mayBeOutdated(shard)
    ? "; the shard has moved or was moving to other nodes, so this copy may be outdated"
    : "";
  return `group ${group}   as of entry ${last.index} of term ${last.term}${lacks}${where}\n`;
}

/** The index is MAX_SAFE_INTEGER if the extent of the loss is unknown. */
function untilText(index: number): string {
  return index === Number.MAX_SAFE_INTEGER ? "" : `, up to entry ${index}`;
}

function surveyJson({ path, nodeId, clusterName, clusterId, last, missing, counts, shards, ledger }: Survey): object {
  return {
    cluster: clusterName,
    cluster_id: clusterId,
    node_id: nodeId,
    data: path,
    last_index: last.index,
    last_term: last.term,
    is_damaged: missing !== undefined,
    ledger: ledgerJson(ledger),
    ...counts,
    ...(shards.length > 0 && { shards: shards.map(shardJson) }),
  };
}

function shardJson(shard: Survey["shards"][number]): object {
  const { group, last, missing, isMember } = shard;
  const { index: last_index, term: last_term } = last;
  return {
    group,
    last_index,
    last_term,
    is_damaged: missing !== undefined,
    is_member: isMember,
    may_be_outdated: mayBeOutdated(shard),
  };
}
