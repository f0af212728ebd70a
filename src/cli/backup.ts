import { buildCommand } from "@stricli/core";
import type { ErrorBody } from "../api/errors.ts";
import { BackupError } from "../kernel/backup-error.ts";
import { NoBackupError, saveBackup } from "../server/recovery/save-backup.ts";
import { chooseNode } from "./choose-node.ts";
import { CliError } from "./cli-error.ts";
import { isApiCode } from "./cluster-client.ts";
import type { CliContext } from "./context.ts";
import { type ClientFlags, clusterFlags, jsonFlag, switchFlag } from "./flags.ts";
import { help } from "./help.ts";
import { jsonText, plain, progressBar } from "./output.ts";
import { clusterTarget } from "./target.ts";

interface BackupFlags extends ClientFlags {
  readonly force: boolean;
}

export const backupCommand = buildCommand<BackupFlags, [file: string], CliContext>({
  docs: help({
    brief: "Save the cluster's state to a file",
    details: [
      "Downloads a consistent snapshot that includes every acknowledged write, while the cluster keeps serving. " +
        "It is written to FILE.partial and renamed once synced and verified. Keep it private: it contains session " +
        "ids, which are secrets.",
    ],
    json: "{file, bytes, cluster, cluster_id, last_index, last_term, taken_at, version}",
    exitCodes:
      "0 saved, 1 refused (for example during another backup), 65 damaged download, 69 node unavailable, 78 the " +
      "file exists or cannot be written",
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [{ brief: "Backup file to write", placeholder: "FILE", parse: String }] },
    flags: {
      ...clusterFlags,
      force: switchFlag("Overwrite an existing file"),
      json: jsonFlag,
    },
  },
  async func({ force, json, ...flags }, file) {
    const target = await chooseNode(clusterTarget(flags, this.environment));
    const bar = progressBar(this.process.stderr, "bytes");
    try {
      const { head, snapshot, bytes } = await saveBackup({ ...target, file, replaces: force }, bar.update);
      bar.end();
      const { clusterName, clusterId, wallMs, version } = head;
      const { index, term } = snapshot;
      const takenAt = new Date(wallMs).toISOString();
      const shown = { file, bytes, cluster: clusterName, cluster_id: clusterId, last_index: index, last_term: term };
      this.process.stdout.write(
        json
          ? jsonText({ ...shown, taken_at: takenAt, version })
          : plain`saved ${file}: ${bytes} bytes, cluster ${clusterName} at ${takenAt}, entry ${index} of term ${term}\n`,
      );
    } catch (error) {
      throw explained(error, file);
    } finally {
      bar.end();
    }
  },
});

function explained(error: unknown, file: string): unknown {
  if (error instanceof BackupError) {
    return new CliError(
      error.code,
      `the download for ${file} ${error.message}; it was discarded: retry, or use another node.`,
    );
  }
  if (!(error instanceof NoBackupError)) return error;
  const { answer, message } = error;
  const refusal = (answer?.body as Partial<ErrorBody> | undefined)?.error;
  if (typeof refusal?.message !== "string" || !isApiCode(refusal.code))
    return new CliError("unreachable", `${message}.`);
  return new CliError(refusal.code, refusal.message, { details: refusal.details });
}
