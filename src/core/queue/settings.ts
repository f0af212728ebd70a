import { demand } from "../kernel/bytes.ts";
import { FIRST_FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { QUEUE_SETTINGS, type QueueSettings, type SettingKey, settingKey } from "./queue-settings.ts";
import { between, type Field } from "../machine/fields.ts";

const SETTINGS = QUEUE_SETTINGS.map((setting, index) => ({
  key: settingKey(setting),
  bit: 1 << index,
  since: setting.since,
  isLater: setting.since > FIRST_FEATURE_LEVEL,
  value: between(...setting.range),
}));

export const DEFAULT_SETTINGS = Object.fromEntries(
  QUEUE_SETTINGS.map((setting) => [settingKey(setting), setting.default]),
) as QueueSettings;

/** Whether a message that has failed `failures` times becomes a dead letter at its next failure. */
export function isLastAttempt({ maxDeliveries }: Pick<QueueSettings, "maxDeliveries">, failures: number): boolean {
  return maxDeliveries > 0 && failures + 1 >= maxDeliveries;
}

export function isDefault(settings: QueueSettings): boolean {
  return SETTINGS.every(({ key }) => settings[key] === DEFAULT_SETTINGS[key]);
}

/** The feature level that a shard needs to make these changes. */
export function levelOfChanges(changes: Partial<QueueSettings>): number {
  return Math.max(FIRST_FEATURE_LEVEL, ...SETTINGS.map(({ key, since }) => (changes[key] === undefined ? 0 : since)));
}

/**
 * The settings that are written and hashed. A setting from a later release is omitted while it has its default, as it
 * always does below its feature level. Declaring a new setting therefore changes no bytes and no hash until a client
 * sets it (rule R7).
 */
function recorded(settings: QueueSettings): typeof SETTINGS {
  return SETTINGS.filter(({ key, isLater }) => !isLater || settings[key] !== DEFAULT_SETTINGS[key]);
}

/**
 * The settings as they enter the state hash. A setting from a later release may be omitted, so `mark` identifies it.
 * `mark` is 0 for the original settings.
 */
export function hashedSettings(settings: QueueSettings): { value: number; mark: number }[] {
  return recorded(settings).map(({ key, bit, isLater }) => ({ value: settings[key], mark: isLater ? bit : 0 }));
}

/** A bit mask of the settings that are present, then their values. */
export const someSettings: Field<Partial<QueueSettings>> = {
  write(writer, changes) {
    const present = SETTINGS.filter(({ key }) => changes[key] !== undefined);
    writer.varint(present.reduce((bits, { bit }) => bits | bit, 0));
    for (const { key, value } of present) value.write(writer, changes[key] ?? 0);
  },
  read(reader, level = Infinity) {
    const bits = reader.varint();
    demand(bits < 2 ** SETTINGS.length, "unknown setting");
    const changes: Partial<Record<SettingKey, number>> = {};
    for (const { key, bit, since, value } of SETTINGS) {
      if ((bits & bit) === 0) continue;
      demand(since <= level, "unknown setting");
      changes[key] = value.read(reader);
    }
    return changes;
  },
};

/** A queue's complete settings, in the format of {@link someSettings}. */
export const allSettings: Field<QueueSettings> = {
  write(writer, settings) {
    someSettings.write(writer, Object.fromEntries(recorded(settings).map(({ key }) => [key, settings[key]])));
  },
  read(reader, level) {
    const found = someSettings.read(reader, level);
    const isComplete = SETTINGS.every(({ key, isLater }) => isLater || found[key] !== undefined);
    demand(isComplete, "a setting is missing");
    return { ...DEFAULT_SETTINGS, ...found };
  },
};
