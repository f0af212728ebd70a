import { ByteReader, ByteWriter, DecodeError, unlessMalformed } from "../kernel/bytes.ts";
import type { Sha256 } from "../kernel/digest.ts";
import { decodeMessage, writeMessage } from "./codec.ts";
import type { Message } from "./types.ts";

const scratch = new ByteWriter(64 * 1024);
const one = new ByteWriter(64 * 1024);

/**
 * Marks a frame of the second or a later validator set: this byte comes first, followed by the set's number. A frame of
 * the first set starts with the length of a message, which is never 0.
 */
const LATER_SET = 0;

/** Encodes messages for one replica as a single frame. `set` is the validator set's number. */
export function frameOf(messages: readonly Message[], set = 1): Uint8Array {
  scratch.reset();
  if (set > 1) {
    scratch.u8(LATER_SET);
    scratch.varint(set);
  }
  for (const message of messages) {
    one.reset();
    writeMessage(one, message);
    scratch.blob(one.written());
  }
  return scratch.copy();
}

/** The number of the validator set to which a frame belongs, or undefined if the frame is malformed. */
export function setOfFrame(frame: Uint8Array): number | undefined {
  return frame[0] === LATER_SET ? unlessMalformed(() => new ByteReader(frame, 1).varint()) : 1;
}

/** Decodes a frame, with undefined for each malformed message. No input makes it throw. */
export function messagesIn(frame: Uint8Array, sha256: Sha256): (Message | undefined)[] {
  const messages: (Message | undefined)[] = [];
  const isLater = frame[0] === LATER_SET;
  const reader = new ByteReader(frame, Number(isLater));
  try {
    if (isLater) reader.varint();
    while (reader.remaining > 0) messages.push(decodeMessage(reader.blob(), sha256));
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    messages.push(undefined);
  }
  return messages;
}
