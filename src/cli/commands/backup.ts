import { existsSync, realpathSync, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import type { ErrorBody } from "../../api/errors.ts";
import { BackupError, EncryptedBackupError } from "../../core/wal/backup-error.ts";
import type { NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import { clearBackupWarnings } from "../../node/offline/describe-backup.ts";
import type { Progress } from "../../node/offline/bootstrap-cluster.ts";
import { deleteOlderBackups, nameBackup, takeFromOutbox } from "../../node/offline/retention.ts";
import {
  type Encoder,
  NoBackupError,
  saveBackup,
  type SavedBackup,
  streamBackup,
  verifyStored,
} from "../../node/offline/save-backup.ts";
import { refuseFile } from "../../node/offline/partial-file.ts";
import { STANDARD_STREAM } from "../../api/text/read-file.ts";
import { truthOfWord } from "../../api/text/truth.ts";
import { WITHOUT_REDIS_REMEDY, WITHOUT_REDIS_VARIABLE } from "../../node/server/features/backup/backup-caveats.ts";
import { findVariable } from "../../node/settings/settings.ts";
import { encryptWith } from "../support/age/encrypt.ts";
import { readRecipients } from "../support/age/key-files.ts";
import { chooseNode } from "../support/cluster/choose-node.ts";
import { hasQueuesInRedis } from "../support/cluster/queue-replicas.ts";
import { CliError } from "../support/cli-error.ts";
import { isApiCode, withLeaderAdvice } from "../support/cluster/cluster-client.ts";
import { exitCode } from "../support/exit-code.ts";
import { integerBetween, optionalFlag, switchFlag, textFlag } from "../support/definition/flags.ts";
import { openOutputStream, type OutputStream } from "../support/streams/output-stream.ts";
import { jsonText, plain, progressBar } from "../support/streams/output.ts";
import type { ClusterTarget } from "../support/cluster/target.ts";
import type { FlagValues } from "../support/definition/command.ts";
import { clientCommand, type ClientContext } from "../support/definition/client-command.ts";

export const recipientsFlag = textFlag("Encrypt with age, for the public keys in this file", "FILE");

const flags = {
  recipients: recipientsFlag,
  withoutRedis: switchFlag(`Accept that the backup lacks queues that are in Redis (or ${WITHOUT_REDIS_VARIABLE}=true)`),
  force: switchFlag("Overwrite an existing file"),
  keep: optionalFlag(
    "Rename FILE after its cluster and time, and keep only N such files of that cluster in its directory",
    "N",
    integerBetween("--keep", 1, 100_000),
  ),
  unconfirmed: switchFlag("Do not record the backup yet, because further checks follow"),
  confirm: switchFlag("Download nothing: verify the stored FILE, or standard input, and record it"),
  in: textFlag(
    'With --confirm and --keep: keep the copy that "mufakat backups stage" made for DIR, and delete FILE',
    "DIR",
  ),
};

type Context = ClientContext<FlagValues<typeof flags>>;

export const backupCommand = clientCommand({
  brief: "Save a point-in-time backup of the cluster to a file",
  details: [
    "Downloads a consistent snapshot of the cluster, with every write that was acknowledged before. The cluster " +
      "keeps serving, and pauses its writes for a few milliseconds. " +
      "It is written to FILE.partial and renamed once synced and verified. Keep it private, or encrypt it: it contains " +
      "messages, the keys of stores, session ids and webhook secrets.",
    "With - the backup goes to standard output, and the status to standard error. That stream, a named pipe or a " +
      "device is verified on the way. It is complete only if the command exits with 0, so use set -o pipefail.",
    "The cluster records the time of a saved file, for its status and metrics. It cannot know what became of a " +
      "stream, so that counts only after --confirm has read the stored copy.",
  ],
  json: "{file, bytes, cluster, cluster_id, last_index, last_term, taken_at, version, recorded, deleted, warnings}",
  exitCodes:
    "0 saved, 1 refused (for example during another backup, or with queues in Redis) or the pipe was closed, 64 the output is a terminal, " +
    "65 damaged, partial, or of another cluster, 69 node unavailable, 78 the file exists or cannot be written",
  args: [{ brief: "Backup file to write, or - for standard output", placeholder: "FILE" }],
  flags,
  async run(context, file) {
    const { confirm, unconfirmed, keep, recipients } = context.flags;
    refuseFlags(context, file);
    const keys = recipients === undefined ? undefined : await readRecipients(recipients);
    const encoder = keys && encryptWith(keys.encrypter);
    const target = context.target();
    const bar = progressBar(context.process.stderr, "bytes");
    try {
      using stream = confirm ? undefined : openOutputStream(context, file);
      refuseStream(context, file, stream);
      const omissions = confirm ? [] : await checkQueueStore(context);
      const saved = await downloadOrVerify(context, target, { file, stream, encoder }, bar.update);
      bar.end();
      const named = keep === undefined ? file : keptFile(context, file, saved);
      const isRecorded = stream === undefined && !unconfirmed && (await recordBackup(context, saved));
      const deleted = keep === undefined ? [] : deleteOlderBackups(named, keep);
      const isCopy = context.flags.in !== undefined && existsSync(file) && realpathSync(file) !== realpathSync(named);
      if (isCopy) rmSync(file);
      const isSealed = keep !== undefined && named.endsWith(".age");
      const warnings = [
        ...saved.warnings,
        ...(keys?.warnings ?? []),
        ...omissions,
        ...(isSealed ? clearBackupWarnings(dirname(named)) : []),
      ];
      const text = formatSavedBackup(
        context,
        named,
        deleted,
        { ...saved, warnings, ...(isCopy && { bytes: statSync(named).size }) },
        isRecorded,
      );
      context.process[stream?.isStandard === true ? "stderr" : "stdout"].write(text);
      for (const warning of context.json ? [] : warnings) context.process.stderr.write(plain`mufakat: ${warning}.\n`);
    } catch (error) {
      throw toBackupCliError(error, file, confirm);
    } finally {
      bar.end();
    }
  },
});

function refuseFlags(
  { flags: { confirm, unconfirmed, keep, recipients, in: directory } }: Context,
  file: string,
): void {
  if (!confirm && recipients === undefined && /\.age$/i.test(file)) {
    throw new CliError(
      "usage",
      `${file} would not be encrypted: add --recipients FILE, or choose a name without .age.`,
    );
  }
  if (unconfirmed && (confirm || keep !== undefined)) {
    throw new CliError("usage", "--unconfirmed leaves --confirm and --keep to a later command: give only one.");
  }
  if (confirm && recipients !== undefined) {
    throw new CliError("usage", '--confirm writes no file, so it cannot encrypt one: use "mufakat backups stage".');
  }
  if (directory !== undefined && (!confirm || keep === undefined)) {
    throw new CliError("usage", "--in needs --confirm and --keep.");
  }
}

/**
 * Refuses a cluster whose queues are in Redis, unless the operator accepts a backup without them.
 *
 * @returns the warnings about what the backup will lack
 */
async function checkQueueStore(context: Context): Promise<string[]> {
  const { flags, environment } = context;
  if (!hasQueuesInRedis(await context.call("cluster.status", { consistency: "local" }))) return [];
  const variable = findVariable(environment, WITHOUT_REDIS_VARIABLE)?.text.toLowerCase() ?? "false";
  if (flags.withoutRedis || truthOfWord(variable) === true) return ["the backup lacks the queues, which are in Redis"];
  throw new CliError("refused", `the backup would lack the queues, which are in Redis: ${WITHOUT_REDIS_REMEDY}.`);
}

function keptFile({ flags: { recipients, in: directory } }: Context, file: string, { head }: SavedBackup): string {
  return directory === undefined ? nameBackup(file, head, recipients !== undefined) : takeFromOutbox(directory, head);
}

function refuseStream({ flags: { keep } }: Context, file: string, stream: OutputStream | undefined): void {
  if (keep !== undefined && (stream !== undefined || file === STANDARD_STREAM)) {
    throw new CliError("usage", "--keep works in the directory of a file: name one instead of a stream.");
  }
  if (stream?.isTerminal === true) throw terminalRefusal();
}

export function terminalRefusal(): CliError {
  return new CliError(
    "usage",
    "a backup is binary and has secrets, so it is not written to a terminal: add > FILE or a pipe.",
  );
}

function downloadOrVerify(
  context: Context,
  target: ClusterTarget,
  { file, stream, encoder }: { file: string; stream: OutputStream | undefined; encoder: Encoder | undefined },
  progress: Progress,
): Promise<SavedBackup> {
  const { confirm, force } = context.flags;
  if (confirm) return verifyStored(file === STANDARD_STREAM ? context.input() : file, progress);
  return fromAnyNode(target, (node) =>
    stream === undefined
      ? saveBackup({ ...node, file, replaces: force, encoder }, progress)
      : sendBackup(node, stream, progress, encoder),
  );
}

/**
 * Records in the cluster that the backup was made. The file is usable without that record, so a failure is an error
 * only with `--confirm`.
 */
async function recordBackup(context: Context, { head }: SavedBackup): Promise<boolean> {
  try {
    await context.call("cluster.recordBackup", { cluster_id: head.clusterId, taken_at_ms: head.wallMs });
    return true;
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    if (context.flags.confirm && error.code === "bad_request" && error.message.includes("cluster_id")) {
      throw new BackupError("foreign_backup", "is a backup of another cluster");
    }
    const message = `the backup is intact, but the cluster has not recorded it: ${error.message}`;
    if (context.flags.confirm) throw new CliError(error.code, message, { exitCode: error.exitCode });
    if (!context.json) context.process.stderr.write(plain`mufakat: ${message}\n`);
    return false;
  }
}

/**
 * Tries the next address if a node cannot make a backup. A node refuses before it sends any data, so a retry is safe.
 */
async function fromAnyNode(
  target: ClusterTarget,
  save: (node: NodeTarget) => Promise<SavedBackup>,
): Promise<SavedBackup> {
  const node = await chooseNode(target);
  try {
    return await save(node);
  } catch (error) {
    const urls = target.urls.slice(target.urls.indexOf(node.url) + 1);
    const status = error instanceof NoBackupError ? (error.answer?.status ?? 0) : 0;
    // Only a server error is retried. Status 409 means that another backup is under way, perhaps to the same file, and
    // a retry would overwrite its download.
    if (status < 500 || urls.length === 0) throw error;
    return fromAnyNode({ ...target, urls }, save).catch((later: unknown) => {
      // If the remaining nodes are down, this node's refusal is the more useful error.
      throw later instanceof CliError && later.code === "unreachable" ? error : later;
    });
  }
}

function sendBackup(
  node: NodeTarget,
  stream: OutputStream,
  progress: Progress,
  encoder?: Encoder,
): Promise<SavedBackup> {
  const write = async (bytes: Uint8Array): Promise<void> => {
    if (await stream.write(bytes)) return;
    throw new CliError("output_closed", "the output takes no more data, so the backup is incomplete.");
  };
  return streamBackup(node, write, progress, encoder);
}

function formatSavedBackup(
  context: Context,
  file: string,
  deleted: readonly string[],
  { head, snapshot, bytes, warnings }: SavedBackup,
  recorded: boolean,
): string {
  const { clusterName, clusterId, wallMs, version } = head;
  const { index, term } = snapshot;
  const takenAt = new Date(wallMs).toISOString();
  const shown = { file, bytes, cluster: clusterName, cluster_id: clusterId, last_index: index, last_term: term };
  if (context.json) return jsonText({ ...shown, taken_at: takenAt, version, recorded, deleted, warnings });
  const verb = context.flags.confirm ? "confirmed" : "saved";
  return (
    plain`${verb} ${file}: ${bytes} bytes, cluster ${clusterName} at ${takenAt}, entry ${index} of term ${term}\n` +
    deleted.map((old) => plain`deleted ${old}\n`).join("")
  );
}

export function toBackupCliError(error: unknown, file: string, isStored: boolean): unknown {
  if (error instanceof BackupError) {
    const source = file === STANDARD_STREAM ? "standard input" : file;
    if (error instanceof EncryptedBackupError) {
      return new CliError(
        error.code,
        `${source} ${error.message}, but this command reads the clear backup: "age -d" prints that.`,
      );
    }
    if (error.code === "foreign_backup") return new CliError(error.code, `${source} ${error.message}: check --url.`);
    if (error.code === "partial_backup") return new CliError(error.code, `${source} ${error.message}: take another.`);
    if (isStored) return new CliError(error.code, `${source} ${error.message}; it is no backup: take another.`);
    return new CliError(
      error.code,
      `the download for ${file} ${error.message}; it is no backup: retry, or use another node.`,
    );
  }
  if (!(error instanceof NoBackupError)) return refuseFile(file, error);
  const { answer, message } = error;
  const refusal = (answer?.body as Partial<ErrorBody> | undefined)?.error;
  if (typeof refusal?.message !== "string" || !isApiCode(refusal.code))
    return new CliError("unreachable", `${message}.`);
  const { details } = refusal;
  const isUnavailable = details?.["reason"] === "peer";
  return new CliError(refusal.code, withLeaderAdvice(refusal.message), {
    details,
    ...(isUnavailable && { exitCode: exitCode.unavailable }),
  });
}
