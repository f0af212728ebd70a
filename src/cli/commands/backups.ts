/** Stands in for `ls`, `cat` and `sleep` in the image, which has no other program. */
import { readdirSync } from "node:fs";
import { buildRouteMap } from "@stricli/core";
import { describeBackup, type ListedBackup } from "../../node/server/backup/describe-backup.ts";
import { readFault } from "../../api/text/read-file.ts";
import { CliError } from "../support/cli-error.ts";
import { command } from "../support/definition/command.ts";
import { openInput } from "../support/streams/input.ts";
import { plain, tableText } from "../support/streams/output.ts";
import { terminalRefusal } from "./backup.ts";

const IDLE_MS = 3_600_000;

const listCommand = command({
  brief: "List the backups in a directory, oldest first",
  details: [
    "Reads only the header of each file, which says when it was taken. It skips unfinished downloads and other " +
      'files. "mufakat restore --check" verifies a backup.',
  ],
  json: "{backups: [{name, taken_at, bytes}]}",
  exitCodes: "0 success, 78 the directory cannot be read",
  args: [{ brief: "Directory with backups", placeholder: "DIR" }],
  run(context, directory) {
    const backups: ListedBackup[] = [];
    for (const name of finishedFiles(directory)) {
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
  exitCodes: "0 success, 1 the reader has gone, 64 the output is a terminal, 78 the file cannot be read",
  args: [{ brief: 'File written by "mufakat backup"', placeholder: "FILE" }],
  async run(context, file) {
    if (context.process.stdout.isTTY === true) throw terminalRefusal();
    try {
      for await (const bytes of openInput(context, file)) {
        context.outputBytes(bytes);
        if (await context.outputTaken()) continue;
        throw new CliError("output_closed", "the output takes no more data, so the copy is incomplete.");
      }
    } catch (error) {
      throw error instanceof Error && "syscall" in error ? unreadable(file, error) : error;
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
  routes: { list: listCommand, cat: catCommand, wait: waitCommand },
  docs: { brief: "List and copy stored backups, in a container without a shell" },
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
