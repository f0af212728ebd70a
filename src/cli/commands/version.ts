/** The `version` and `licenses` commands. */
import { commit, version } from "../../node/server/plumbing/base/version.ts";
import { notices } from "./licenses/notices.ts" with { type: "macro" };
import { command } from "../support/definition/command.ts";

export const versionCommand = command({
  brief: "Print the version",
  json: "{version, commit, bun}",
  exitCodes: "0 success",
  run(context) {
    const bun = Bun.version;
    const text = `mufakat ${version}${commit === undefined ? "" : ` (${commit})`}, Bun ${bun}\n`;
    context.print({ version, commit: commit ?? null, bun }, text);
  },
});

export const licensesCommand = command({
  brief: "Print the licences of mufakat and its dependencies",
  json: "{text}",
  exitCodes: "0 success",
  run(context) {
    const text = notices();
    context.print({ text }, text);
  },
});
