/** What `serve` does on SIGHUP. */
import { StartError } from "../../../core/kernel/start-error.ts";
import { nodeLimits } from "../../../node/limits.ts";
import type { Reloaded, RunningNode } from "../../../node/server/assembly/running-node.ts";
import { stampOf } from "../../../node/server/plumbing/tls/followed-files.ts";
import { TextError } from "../../../api/text/decode.ts";
import { readFileWithin } from "../../../api/text/read-file.ts";
import { kebabCase } from "../../../node/settings/setting.ts";
import { nodeSettings } from "../../../node/settings/definitions.ts";
import { findSecrets } from "../../../node/settings/security.ts";
import type { CheckedConfiguration } from "../../../node/settings/node-configuration.ts";
import type { AdjustableLogger } from "./log.ts";
import type { NodeSettings } from "../../../node/settings/settings.ts";

const SETTING_NAMES = Object.keys(nodeSettings) as (keyof typeof nodeSettings)[];
/** The settings that a running node can change. */
const LIVE_SETTINGS: ReadonlySet<string> = new Set(["logLevel", "logFormat"]);
const NOTHING: Reloaded = { reloaded: [], needsRestart: [], failed: [] };

export class Reloader {
  /** The files that a node reads only at its start: the setting, the path and a digest of the content. */
  private readonly startFiles: readonly (readonly [string, string, string | undefined])[];
  /** The source of the log settings that are in force. */
  private applied: NodeSettings;

  /** @param readSettings reads the configuration file again */
  constructor(
    private readonly started: CheckedConfiguration,
    private readonly readSettings: () => NodeSettings,
    private readonly log: AdjustableLogger,
  ) {
    const { settings, configuration } = started;
    const { tokens = "off", accessFile, sqsKeyFile } = configuration.security ?? {};
    const paths = {
      genesis: settings.find("genesis")?.text,
      secrets: findSecrets(settings)?.path,
      access: tokens === "off" ? undefined : accessFile,
      "sqs-key": tokens === "off" ? undefined : sqsKeyFile,
    };
    this.startFiles = Object.entries(paths).flatMap(([name, path]) => (path ? [[name, path, digestOf(path)]] : []));
    this.applied = settings;
  }

  /** @param node undefined while the node is starting; a starting node notices changed certificates by itself */
  reload(node: RunningNode | undefined): void {
    const changed = this.startFiles.filter(([, path, digest]) => digestOf(path) !== digest).map(([name]) => name);
    const results = [this.reloadSettings(), node?.reload() ?? NOTHING, { ...NOTHING, needsRestart: changed }];
    const all = (list: keyof Reloaded): string[] => [...new Set(results.flatMap((result) => result[list]))].toSorted();
    const fields = { reloaded: all("reloaded"), needs_restart: all("needsRestart"), failed: all("failed") };
    if (fields.failed.length > 0)
      this.log.warn(fields, "SIGHUP: some files are unusable: correct them before a restart");
    else if (fields.needs_restart.length > 0) this.log.warn(fields, "SIGHUP: some changes need a restart");
    else this.log.info(fields, "SIGHUP: reloaded");
  }

  private warnIfInvalid(settings: NodeSettings, name: keyof typeof nodeSettings): void {
    try {
      settings.value(name);
    } catch (error) {
      if (!(error instanceof StartError)) throw error;
      this.log.warn({}, `${error.message} Correct it before a restart.`);
    }
  }

  private reloadSettings(): Reloaded {
    const { configurationFile, settings: first } = this.started;
    if (configurationFile === undefined || stampOf(configurationFile) === undefined) return NOTHING;
    try {
      const settings = this.readSettings();
      const changedSince = (former: NodeSettings): typeof SETTING_NAMES =>
        SETTING_NAMES.filter((name) => settings.find(name)?.text !== former.find(name)?.text);
      const reloaded = changedSince(this.applied).filter((name) => LIVE_SETTINGS.has(name));
      const waiting = changedSince(first).filter((name) => !LIVE_SETTINGS.has(name));
      this.log.adjust(settings.value("logLevel"), settings.value("logFormat"));
      this.applied = settings;
      for (const name of waiting) this.warnIfInvalid(settings, name);
      return { reloaded: reloaded.map(kebabCase), needsRestart: waiting.map(kebabCase), failed: [] };
    } catch (error) {
      if (!(error instanceof StartError)) throw error;
      this.log.warn({}, `keeping the former settings: ${error.message}`);
      return { ...NOTHING, failed: ["config"] };
    }
  }
}

/** Hashes a file. Returns undefined if it is unreadable or a pipe, because reading a pipe again could block. */
function digestOf(path: string): string | undefined {
  if (stampOf(path) === undefined) return undefined;
  try {
    return Bun.SHA256.hash(readFileWithin(path, nodeLimits.maxSettingsFileBytes), "hex");
  } catch (error) {
    if (error instanceof TextError) return undefined;
    throw error;
  }
}
