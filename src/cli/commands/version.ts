/** The `version` and `licenses` commands. */
import { buildCommand } from "@stricli/core";
import { commit, version } from "../../server/version.ts";
import type { CliContext } from "../context.ts";
import { jsonFlag } from "../support/flags.ts";
import { help } from "../support/help.ts";
import { notices } from "./licenses/notices.ts" with { type: "macro" };
import { jsonText } from "../support/output.ts";

interface VersionFlags {
  readonly json: boolean;
}

export const versionCommand = buildCommand<VersionFlags, [], CliContext>({
  docs: help({ brief: "Print the version", json: "{version, commit, bun}", exitCodes: "0 success" }),
  parameters: { flags: { json: jsonFlag } },
  func({ json }) {
    const bun = Bun.version;
    const text = `mufakat ${version}${commit === undefined ? "" : ` (${commit})`}, Bun ${bun}\n`;
    this.process.stdout.write(json ? jsonText({ version, commit: commit ?? null, bun }) : text);
  },
});

interface LicensesFlags {
  readonly json: boolean;
}

export const licensesCommand = buildCommand<LicensesFlags, [], CliContext>({
  docs: help({ brief: "Print the licences of mufakat and its dependencies", json: "{text}", exitCodes: "0 success" }),
  parameters: { flags: { json: jsonFlag } },
  func({ json }) {
    const text = notices();
    this.process.stdout.write(json ? jsonText({ text }) : text);
  },
});
