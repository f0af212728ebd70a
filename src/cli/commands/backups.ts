/**
 * Commands for stored backups. The container image has no other programs, so `list`, `cat` and `wait` stand in for
 * `ls`, `cat` and `sleep`.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { buildRouteMap } from "@stricli/core";
import { describeBackup, type ListedBackup } from "../../node/offline/describe-backup.ts";
import { clearOutbox, nameBackup, openOutbox, OUTBOX } from "../../node/offline/retention.ts";
import { copyBackup } from "../../node/offline/save-backup.ts";
import { encryptWith } from "../support/age/encrypt.ts";
import { readRecipients } from "../support/age/key-files.ts";
import { readFault } from "../../api/text/read-file.ts";
import { BackupError } from "../../core/wal/backup-error.ts";
import { CliError } from "../support/cli-error.ts";
import { command } from "../support/definition/command.ts";
import { readChunks } from "../support/streams/input.ts";
import { plain, progressBar, tableText } from "../support/streams/output.ts";
import { recipientsFlag, terminalRefusal, toBackupCliError } from "./backup.ts";

const IDLE_MS = 3_600_000;

const listCommand = command({
  brief: "List the backups in a directory, oldest first",
  details: [
    "Reads only the header of each file, which says when it was taken. It skips unfinished downloads and other " +
      'files. "mufakat restore --check" verifies a backup.',
    "It includes a backup in the outbox. The time of an encrypted file comes from its name, or else is that of its last change.",
  ],
  json: "{backups: [{name, taken_at, bytes, encrypted}]}",
  exitCodes: "0 success, 78 the directory cannot be read",
  args: [{ brief: "Directory with backups", placeholder: "DIR" }],
  run(context, directory) {
    const backups: ListedBackup[] = [];
    const names = finishedFiles(directory);
    const staged = names.includes(OUTBOX) ? finishedFiles(join(directory, OUTBOX)) : [];
    for (const name of [...names, ...staged.map((each) => join(OUTBOX, each))]) {
      try {
        const backup = describeBackup(directory, name);
        if (backup !== undefined) backups.push(backup);
      } catch (error) {
        context.process.stderr.write(plain`warning: ${name} cannot be read: ${readFault(error)}.\n`);
      }
    }
    backups.sort((one, other) => Date.parse(one.taken_at) - Date.parse(other.taken_at));
    const rows = backups.map(({ name, taken_at: takenAt, bytes }) => [name, takenAt, String(bytes)]);
    context.print({ backups }, () => tableText(context, ["name", "taken", "bytes"], rows));
  },
});

const catCommand = command({
  brief: "Copy a backup to standard output",
  details: ['Use it with "kubectl exec" or "docker exec", without -t. Verify the copy with "mufakat restore --check".'],
  json: "only errors, because the output is the file",
  exitCodes: "0 success, 1 the pipe was closed, 64 the output is a terminal, 78 the file cannot be read",
  args: [{ brief: 'File written by "mufakat backup"', placeholder: "FILE" }],
  async run(context, file) {
    if (context.process.stdout.isTTY === true) throw terminalRefusal();
    for await (const bytes of readChunks(context, file)) {
      context.outputBytes(bytes);
      if (await context.outputTaken()) continue;
      throw new CliError("output_closed", "the output takes no more data, so the copy is incomplete.");
    }
  },
});

const stageCommand = command({
  brief: "Prepare a backup for off-site storage",
  details: [
    "Verifies FILE, and writes it to DIR/outbox under a name with its cluster and time. It replaces the backup that " +
      'an earlier run has left there. Copy that folder with your own tool, and then run "mufakat backup FILE ' +
      '--confirm --keep N --in DIR".',
  ],
  json: "{file, bytes, warnings}",
  exitCodes: "0 written, 65 FILE is damaged, 78 a file cannot be read or written",
  args: [
    { brief: 'File written by "mufakat backup"', placeholder: "FILE" },
    { brief: "Directory with backups", placeholder: "DIR" },
  ],
  flags: { recipients: recipientsFlag },
  async run(context, source, directory) {
    const { recipients } = context.flags;
    const keys = recipients === undefined ? undefined : await readRecipients(recipients);
    const encoder = keys && encryptWith(keys.encrypter);
    const warnings = keys?.warnings ?? [];
    const bar = progressBar(context.process.stderr, "bytes");
    finishedFiles(directory);
    try {
      const copy = { file: join(openOutbox(directory), "new"), replaces: true, encoder };
      const { head, bytes } = await copyBackup(readChunks(context, source), copy, bar.update);
      const file = nameBackup(copy.file, head, encoder !== undefined);
      clearOutbox(file);
      bar.end();
      context.print({ file, bytes, warnings }, plain`staged ${file}: ${bytes} bytes\n`);
      for (const warning of context.json ? [] : warnings) context.process.stderr.write(plain`mufakat: ${warning}.\n`);
    } catch (error) {
      throw toBackupCliError(error, error instanceof BackupError ? source : directory, true);
    } finally {
      bar.end();
    }
  },
});

const waitCommand = command({
  brief: "Keep a container running until it is stopped",
  details: [
    "Does nothing until SIGTERM or SIGINT, so that you can run other commands in a container with the volumes.",
  ],
  json: "{waiting}",
  exitCodes: "0 stopped by a signal",
  async run(context) {
    const stopped = Promise.withResolvers<void>();
    const unsubscribe = context.signals.subscribe(() => stopped.resolve());
    // A signal listener does not keep the event loop alive.
    const timer = setInterval(() => {}, IDLE_MS);
    context.print({ waiting: true }, "waiting for SIGTERM or SIGINT\n");
    await stopped.promise;
    clearInterval(timer);
    unsubscribe();
  },
});

export const backupsRoutes = buildRouteMap({
  routes: { list: listCommand, stage: stageCommand, cat: catCommand, wait: waitCommand },
  aliases: { ls: "list" },
  docs: { brief: "List, encrypt and copy stored backups, also in a container without a shell" },
});

function finishedFiles(directory: string): string[] {
  try {
    return readdirSync(directory)
      .filter((name) => !name.endsWith(".partial"))
      .toSorted();
  } catch (error) {
    throw unreadable(directory, error);
  }
}

function unreadable(path: string, error: unknown): CliError {
  return new CliError("configuration", `${path} cannot be read: ${readFault(error)}.`);
}
