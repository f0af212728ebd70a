import type { ErrorBody } from "../../api/errors.ts";
import { BackupError } from "../../kernel/backup-error.ts";
import type { NodeTarget } from "../../server/outgoing/node-client.ts";
import type { Progress } from "../../server/backup/found-cluster.ts";
import {
  NoBackupError,
  refuseFile,
  saveBackup,
  type SavedBackup,
  streamBackup,
} from "../../server/backup/save-backup.ts";
import { chooseNode } from "../support/cluster/choose-node.ts";
import { CliError } from "../support/cli-error.ts";
import { isApiCode } from "../support/cluster/cluster-client.ts";
import { exitCode } from "../support/exit-code.ts";
import { switchFlag } from "../support/definition/flags.ts";
import { openOutputStream, type OutputStream } from "../support/streams/output-stream.ts";
import { jsonText, plain, progressBar } from "../support/streams/output.ts";
import type { ClusterTarget } from "../support/cluster/target.ts";
import { clientCommand } from "../support/definition/client-command.ts";

export const backupCommand = clientCommand({
  brief: "Save the cluster's state to a file",
  details: [
    "Downloads a consistent snapshot that includes every acknowledged write, while the cluster keeps serving. " +
      "It is written to FILE.partial and renamed once synced and verified. Keep it private: it contains session " +
      "ids, which are secrets.",
    "With - the backup goes to standard output, and the status to standard error. That stream, a named pipe or a " +
      "device is verified on the way. It is complete only if the command exits with 0, so use set -o pipefail.",
  ],
  json: "{file, bytes, cluster, cluster_id, last_index, last_term, taken_at, version}",
  exitCodes:
    "0 saved, 1 refused (for example during another backup) or the reader has gone, 64 the output is a terminal, " +
    "65 damaged download, 69 node unavailable, 78 the file exists or cannot be written",
  args: [{ brief: "Backup file to write, or - for standard output", placeholder: "FILE" }],
  flags: { force: switchFlag("Overwrite an existing file") },
  async run(context, file) {
    const { force } = context.flags;
    const target = context.target();
    const bar = progressBar(context.process.stderr, "bytes");
    try {
      using stream = openOutputStream(context, file);
      if (stream?.isTerminal === true) {
        throw new CliError(
          "usage",
          "a backup is binary and has secrets, so it is not written to a terminal: add > FILE or a pipe.",
        );
      }
      const saved = await fromAnyNode(target, (node) =>
        stream === undefined
          ? saveBackup({ ...node, file, replaces: force }, bar.update)
          : sendBackup(node, stream, bar.update),
      );
      bar.end();
      context.process[stream?.isStandard === true ? "stderr" : "stdout"].write(statusText(file, saved, context.json));
    } catch (error) {
      throw explained(error, file);
    } finally {
      bar.end();
    }
  },
});

/** Goes on to the next address if a node cannot make a backup. It says so before it sends any of it. */
async function fromAnyNode(
  target: ClusterTarget,
  save: (node: NodeTarget) => Promise<SavedBackup>,
): Promise<SavedBackup> {
  const node = await chooseNode(target);
  try {
    return await save(node);
  } catch (error) {
    const urls = target.urls.slice(target.urls.indexOf(node.url) + 1);
    if (!(error instanceof NoBackupError) || (error.answer?.status ?? 0) < 500 || urls.length === 0) throw error;
    return fromAnyNode({ ...target, urls }, save).catch((later: unknown) => {
      // This node's reason says more than that the remaining nodes are down.
      throw later instanceof CliError && later.code === "unreachable" ? error : later;
    });
  }
}

function sendBackup(node: NodeTarget, stream: OutputStream, progress: Progress): Promise<SavedBackup> {
  const write = async (bytes: Uint8Array): Promise<void> => {
    if (await stream.write(bytes)) return;
    throw new CliError("output_closed", "the output takes no more data, so the backup is incomplete.");
  };
  return streamBackup(node, write, progress);
}

function statusText(file: string, { head, snapshot, bytes }: SavedBackup, json: boolean): string {
  const { clusterName, clusterId, wallMs, version } = head;
  const { index, term } = snapshot;
  const takenAt = new Date(wallMs).toISOString();
  const shown = { file, bytes, cluster: clusterName, cluster_id: clusterId, last_index: index, last_term: term };
  return json
    ? jsonText({ ...shown, taken_at: takenAt, version })
    : plain`saved ${file}: ${bytes} bytes, cluster ${clusterName} at ${takenAt}, entry ${index} of term ${term}\n`;
}

function explained(error: unknown, file: string): unknown {
  if (error instanceof BackupError) {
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
  return new CliError(refusal.code, refusal.message, {
    details,
    ...(isUnavailable && { exitCode: exitCode.unavailable }),
  });
}
