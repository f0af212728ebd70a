import { ApiError } from "../../../../api/errors.ts";
import { MESSAGE_ATTRIBUTES, type MessageAttributes } from "../../../../core/queue/message-attributes.ts";
import { QUEUE_SETTINGS, type QueueSettings, settingKey } from "../../../../core/queue/queue-settings.ts";
import type { QueueCapabilities, QueueCommands, QueueRecords } from "./backend.ts";

// Refuses requests for features that the queue store lacks, with an error that names the feature.

/**
 * Returns the interface for running an operation that only the embedded store has.
 *
 * @example const { count } = await commandsFor(backend, "queues.purge").execute(purge, { queue, part }, options);
 * @throws {ApiError} `bad_request` on another store
 */
export function commandsFor(backend: { readonly capabilities: QueueCapabilities }, operation: string): QueueCommands {
  const { commands } = backend.capabilities;
  if (commands === undefined) throw lacking("operation", operation);
  return commands;
}

/** Returns the store's methods for SQS. @throws {ApiError} `bad_request` unless the store is the embedded one */
export function recordsFor(backend: { readonly capabilities: QueueCapabilities }, operation: string): QueueRecords {
  const { records } = backend.capabilities;
  if (records === undefined) throw lacking("operation", operation);
  return records;
}

/** @throws {ApiError} `bad_request` */
export function checkSettings({ level }: QueueCapabilities, changes: Partial<QueueSettings>): void {
  for (const setting of QUEUE_SETTINGS) {
    if (setting.since > level && changes[settingKey(setting)] !== undefined) throw lacking("setting", setting.name);
  }
}

/** @throws {ApiError} `bad_request` */
export function checkAttributes({ level }: QueueCapabilities, messages: readonly MessageAttributes[]): void {
  for (const { name, field, since } of MESSAGE_ATTRIBUTES) {
    if (since > level && messages.some((message) => message[name] !== undefined)) throw lacking("attribute", field);
  }
}

function lacking(kind: string, feature: string): ApiError {
  return new ApiError("bad_request", {
    message: `The ${kind} ${feature} needs the embedded queue store, and this cluster keeps its queues in Redis.`,
    details: { feature },
  });
}
