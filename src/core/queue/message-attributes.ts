import { limits } from "../kernel/limits.ts";

/**
 * An optional text that a publisher attaches to a message, and that stays with it. This declaration determines how the
 * attribute appears in commands, pages, snapshots, deliveries, views, the API and the CLI. Only the client library's
 * options and its `Job` must be edited by hand.
 */
export interface MessageAttribute {
  /** The attribute's property name in the server's types. */
  readonly name: string;
  /** The attribute's field name in the API. */
  readonly field: string;
  readonly maxBytes: number;
  /**
   * The feature level that introduces the attribute. A shard below that level refuses messages that have the attribute.
   */
  readonly since: number;
  /** The help text of the CLI flag. */
  readonly brief: string;
}

/** The order is part of the stored and wire formats: append only. The formats have room for five attributes. */
export const MESSAGE_ATTRIBUTES = [
  {
    name: "groupKey",
    field: "group",
    maxBytes: limits.maxGroupKeyBytes,
    since: 1,
    brief: "Group whose messages are delivered one at a time, in order",
  },
] as const satisfies readonly MessageAttribute[];

export type DeclaredAttribute = (typeof MESSAGE_ATTRIBUTES)[number];

/** The event from which a subscription has made a message. An event without a key has the empty string as its key. */
export interface EventOrigin {
  readonly topic: string;
  readonly key: string;
}

/** The attributes that the shard adds. They are absent rather than undefined, so that other messages do not grow. */
export interface AddedAttributes {
  readonly origin?: EventOrigin | undefined;
  /** The wall time at which an SQS receiver first got the message. */
  readonly firstReceivedAtMs?: number | undefined;
}

/** Attributes other than `groupKey` are optional, so that declaring one changes no code that builds a message. */
export type MessageAttributes = { readonly groupKey: string | undefined } & AddedAttributes & {
    readonly [Name in DeclaredAttribute["name"]]?: string | undefined;
  };

/** Copies the attributes of `source` to `target`. */
export function withAttributes<Target extends object>(
  target: Target,
  source: MessageAttributes,
): Target & MessageAttributes {
  const copy = target as Record<string, unknown>;
  for (const { name } of MESSAGE_ATTRIBUTES) copy[name] = source[name];
  if (source.origin !== undefined) copy["origin"] = source.origin;
  if (source.firstReceivedAtMs !== undefined) copy["firstReceivedAtMs"] = source.firstReceivedAtMs;
  return target as Target & MessageAttributes;
}
