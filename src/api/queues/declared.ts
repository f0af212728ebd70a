/** The API's fields for the queue settings and message attributes that `src/core/queue` declares. */
import { z } from "zod";
import {
  type DeclaredAttribute,
  MESSAGE_ATTRIBUTES,
  type MessageAttributes,
} from "../../core/queue/message-attributes.ts";
import {
  type DeclaredSetting,
  QUEUE_SETTINGS,
  type QueueSettings,
  type SettingKey,
  settingKey,
} from "../../core/queue/queue-settings.ts";
import { duration, integer, text } from "../names.ts";

type SnakeCase<Name extends string> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : Name;
type SettingField = SnakeCase<DeclaredSetting["name"]>;
export type AttributeFields = { [Field in DeclaredAttribute["field"]]?: string | undefined };
type OriginFields = { [Field in keyof typeof originOutputs]?: string | undefined };

/** `maxDeliveries` → `max_deliveries`. */
export function snakeCase<Name extends string>(name: Name): SnakeCase<Name> {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`) as SnakeCase<Name>;
}

const SETTINGS = QUEUE_SETTINGS.map((setting) => ({
  ...setting,
  key: settingKey(setting),
  input: snakeCase(setting.name),
  output: snakeCase(settingKey(setting)),
}));

export const settingInputs = Object.fromEntries(
  SETTINGS.map(({ input, unit, range }) => [
    input,
    (unit === "ms" ? duration(...range) : integer(...range)).optional(),
  ]),
) as Record<SettingField, z.ZodOptional<ReturnType<typeof integer>>>;

/** Nodes of 0.7.0 leave these out while they are 0. */
const OPTIONAL_OUTPUTS: readonly string[] = ["max_messages", "max_bytes"];

export const settingOutputs = Object.fromEntries(
  SETTINGS.map(({ output }) => [output, OPTIONAL_OUTPUTS.includes(output) ? z.int().optional() : z.int()]),
) as Record<SnakeCase<SettingKey>, z.ZodInt>;

/** Leaves out omitted settings, because an undefined value would overwrite the current one. */
export function settingsOf(fields: { readonly [Field in SettingField]?: number | undefined }): Partial<QueueSettings> {
  return Object.fromEntries(
    SETTINGS.flatMap(({ key, input }) => (fields[input] === undefined ? [] : [[key, fields[input]]])),
  );
}

export function settingFields(settings: QueueSettings): Record<SnakeCase<SettingKey>, number> {
  return Object.fromEntries(SETTINGS.map(({ key, output }) => [output, settings[key]])) as ReturnType<
    typeof settingFields
  >;
}

export const attributeInputs = Object.fromEntries(
  MESSAGE_ATTRIBUTES.map(({ field, maxBytes }) => [field, text(maxBytes).optional()]),
) as Record<keyof AttributeFields, z.ZodOptional<ReturnType<typeof text>>>;

export const attributeOutputs = Object.fromEntries(
  MESSAGE_ATTRIBUTES.map(({ field }) => [field, z.string().optional()]),
) as Record<keyof AttributeFields, z.ZodOptional<z.ZodString>>;

export const originOutputs = {
  /** For a message that a subscription has made of an event: the topic. */
  topic: z.string().optional(),
  /** The key of that event, if it has one. */
  key: z.string().optional(),
};

/** Copies the attributes in a request's `fields` to `message`. */
export function withAttributeFields<Message extends object>(
  message: Message,
  fields: AttributeFields,
): Message & MessageAttributes {
  for (const { name, field } of MESSAGE_ATTRIBUTES) (message as Record<string, unknown>)[name] = fields[field];
  return message as Message & MessageAttributes;
}

/** The attributes that a message has, for a reply. */
export function attributeFields(message: MessageAttributes): AttributeFields & OriginFields {
  const { origin } = message;
  const fields: AttributeFields & OriginFields =
    origin === undefined ? {} : { topic: origin.topic, key: origin.key || undefined };
  for (const { name, field } of MESSAGE_ATTRIBUTES) if (message[name] !== undefined) fields[field] = message[name];
  return fields;
}
