import { assert } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, demand } from "../kernel/bytes.ts";
import { capability, FIRST_FEATURE_LEVEL, supports } from "../kernel/feature-level.ts";
import type { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { MESSAGE_ATTRIBUTES, type MessageAttributes, withAttributes } from "./message-attributes.ts";
import { type Field, name as nameField, storedAs, string, struct, text } from "../machine/fields.ts";
import { introduced } from "../migrate/introduced.ts";

// The format of a message's attributes: a byte with one presence bit for each, then the values that are present.
// Declaring a new attribute therefore does not change the encoding of messages that lack it.

/**
 * No attribute uses this bit. A paged-out message sets it in its attribute byte to say that a nack's reason follows.
 */
export const REASON_BIT = 2;
const FIRST_RECEIVE_BIT = 64;
const ORIGIN_BIT = 128;

const origin = struct({ topic: nameField, key: text(0, limits.maxEventKeyBytes) });

const ATTRIBUTES = MESSAGE_ATTRIBUTES.map(({ name, since, maxBytes }, index) => ({
  name,
  since: since as number,
  bit: index === 0 ? 1 : REASON_BIT << index,
  bounded: text(1, maxBytes),
}));
const DECLARED_BITS = ATTRIBUTES.reduce((bits, { bit }) => bits | bit, 0);
assert(DECLARED_BITS < FIRST_RECEIVE_BIT, "the attributes' bits must fit into one byte");
const ALL_BITS = DECLARED_BITS | FIRST_RECEIVE_BIT | ORIGIN_BIT;
const LATER = ATTRIBUTES.filter(({ since }) => since > FIRST_FEATURE_LEVEL);

/** Shared by all messages that have no attribute. */
const NO_ATTRIBUTES = withAttributes({}, { groupKey: undefined });

/** The format of attributes in commands and snapshots, which checks the length of each. */
export const attributes: Field<MessageAttributes> = attributesField(true);
/** The format of attributes in results and answers. It checks lengths only when a result is part of a snapshot. */
export const sentAttributes: Field<MessageAttributes> = storedAs(attributesField(false), attributes);

function attributesField(isBounded: boolean): Field<MessageAttributes> {
  return {
    write(writer, message) {
      const bits = attributeBits(message);
      writer.u8(bits);
      if (bits !== 0) writeAttributes(writer, message, isBounded);
    },
    read(reader, level) {
      const bits = reader.u8();
      demand((bits & ~ALL_BITS) === 0, "unknown message attribute");
      return readAttributes(reader, bits, isBounded, level);
    },
  };
}

export function attributeBits(message: MessageAttributes): number {
  let bits = 0;
  for (const { name, bit } of ATTRIBUTES) if (message[name] !== undefined) bits |= bit;
  if (message.firstReceivedAtMs !== undefined) bits |= FIRST_RECEIVE_BIT;
  return message.origin === undefined ? bits : bits | ORIGIN_BIT;
}

export function writeAttributes(writer: ByteWriter, message: MessageAttributes, isBounded: boolean): void {
  for (const { name, bounded } of ATTRIBUTES) {
    const value = message[name];
    if (value !== undefined) (isBounded ? bounded : string).write(writer, value);
  }
  if (message.firstReceivedAtMs !== undefined) writer.varint(message.firstReceivedAtMs);
  if (message.origin !== undefined) origin.write(writer, message.origin);
}

export function readAttributes(
  reader: ByteReader,
  bits: number,
  isBounded: boolean,
  level: number = Infinity,
): MessageAttributes {
  if ((bits & ALL_BITS) === 0) return NO_ATTRIBUTES;
  const found = { ...NO_ATTRIBUTES };
  for (const { name, bit, since, bounded } of ATTRIBUTES) {
    if ((bits & bit) === 0) continue;
    demand(since <= level, "unknown message attribute");
    found[name] = (isBounded ? bounded : string).read(reader);
  }
  if ((bits & FIRST_RECEIVE_BIT) !== 0) {
    demand(supports(level, capability.firstReceiveTimes), "unknown message attribute");
    found.firstReceivedAtMs = reader.varint();
  }
  if ((bits & ORIGIN_BIT) !== 0) {
    demand(supports(level, capability.eventIdentity), "unknown message attribute");
    found.origin = origin.read(reader);
  }
  return found;
}

export function haveSameAttributes(a: MessageAttributes, b: MessageAttributes): boolean {
  return (
    a.firstReceivedAtMs === b.firstReceivedAtMs &&
    a.origin?.topic === b.origin?.topic &&
    a.origin?.key === b.origin?.key &&
    ATTRIBUTES.every(({ name }) => a[name] === b[name])
  );
}

/** The feature level that a shard needs to store the attributes that another shard has added to a message. */
export function levelOfAdded(message: MessageAttributes): number {
  const ofOrigin = message.origin === undefined ? FIRST_FEATURE_LEVEL : capability.eventIdentity;
  return message.firstReceivedAtMs === undefined ? ofOrigin : Math.max(ofOrigin, capability.firstReceiveTimes);
}

/** Copies a message's attributes, so that the caller can keep them without keeping the message. */
export function attributesOf(message: MessageAttributes): MessageAttributes {
  return attributeBits(message) === 0 ? NO_ATTRIBUTES : withAttributes({}, message);
}

/** The feature level that a shard needs to store these messages. */
export function levelOfMessages(messages: readonly (MessageAttributes & { readonly body: Uint8Array })[]): number {
  let level = messages.some(({ body }) => body.length > limits.maxBodyBytes) ? introduced.fullSqs : FIRST_FEATURE_LEVEL;
  for (const { name, since } of LATER) {
    if (messages.some((message) => message[name] !== undefined)) level = Math.max(level, since);
  }
  return level;
}

/**
 * Attributes added in later releases enter the hash only if they are set, so that a retry still has the fingerprint of
 * its original request after an upgrade.
 */
export function hashAttributes(hash: Hash, message: MessageAttributes): Hash {
  hash.value(message.groupKey);
  for (const { name } of LATER) if (message[name] !== undefined) hash.text(name).value(message[name]);
  return hash;
}
