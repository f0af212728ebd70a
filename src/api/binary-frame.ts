/**
 * The binary frames of a connection (docs/reference/connection.md). They let large values stay bytes.
 *
 * A frame has the JSON of a text frame, then its *attachments*, then a trailer. An attachment is the raw form of a
 * field that a text frame has as base64. The trailer lists where the JSON has *bodies*, the user's own values, so that
 * a client need not scan them. It comes last, so that a frame is written in one pass:
 *
 *     JSON | attachments | (u32 start, u32 end) of each body | u32 number of bodies | u32 length of the JSON
 */
import { readU32, writeU32 } from "../core/kernel/integers.ts";

const WORD_BYTES = 4;
const FOOTER_BYTES = 2 * WORD_BYTES;
/** A UTF-16 code unit takes up to three bytes in UTF-8. */
const MAX_UNIT_BYTES = 3;
/** The largest scratch buffer that is kept for reuse. A larger one is released after the frame that needed it. */
const KEPT_SCRATCH_BYTES = 4 * 1024 * 1024;

const NONE: readonly never[] = [];
const encoder = new TextEncoder();
/** Every frame is encoded into this reused buffer, because a fresh one would cost a page fault for every 4 KiB. */
let scratch = new Uint8Array(0);

/** A field that is base64 in JSON, and an attachment in a binary frame. */
export interface Attachment {
  readonly bytes: Uint8Array;
  toJSON(): string;
}

export function isAttachment(value: unknown): value is Attachment {
  return ArrayBuffer.isView((value as Partial<Attachment> | null | undefined)?.bytes);
}

/** Collects JSON whose bodies and attachments are still bytes. */
export class FrameBuilder {
  /** The JSON text that follows the last body. A body is one of the user's own JSON values, kept as bytes. */
  text = "";
  /** The JSON up to and including the last body, as alternating pieces: text, body, text, body. */
  private bodyParts: (string | Uint8Array)[] | undefined;
  /** Like `bodyParts`, this list is created on first use, because most frames are small and need neither. */
  private attachments: Uint8Array[] | undefined;
  /** The total length of `bodyParts` and `attachments`: characters for text, and bytes for the rest. */
  private heldLength = 0;

  get parts(): readonly (string | Uint8Array)[] {
    return this.bodyParts ?? NONE;
  }

  /** Counts text in characters, and the rest in bytes. */
  get length(): number {
    return this.heldLength + this.text.length;
  }

  /** Whether the frame has only {@link text}, without bodies or attachments. */
  get isText(): boolean {
    return this.bodyParts === undefined && this.attachments === undefined;
  }

  /** @param json is one JSON value */
  addBody(json: Uint8Array): void {
    (this.bodyParts ??= []).push(this.text, json);
    this.heldLength += this.text.length + json.length;
    this.text = "";
  }

  attach(bytes: Uint8Array): void {
    (this.attachments ??= []).push(bytes);
    this.heldLength += bytes.length;
  }

  append(other: FrameBuilder | string): void {
    if (typeof other === "string") this.text += other;
    else {
      for (const part of other.parts) {
        if (typeof part === "string") this.text += part;
        else this.addBody(part);
      }
      this.text += other.text;
      for (const bytes of other.attachments ?? NONE) this.attach(bytes);
    }
  }

  /** @returns a view that is valid until the next call on any builder, so send or copy it at once */
  encode(): Uint8Array {
    const { parts, attachments = NONE, text } = this;
    let maxBytes = MAX_UNIT_BYTES * text.length + FOOTER_BYTES;
    for (const part of parts) maxBytes += WORD_BYTES + (typeof part === "string" ? MAX_UNIT_BYTES : 1) * part.length;
    for (const bytes of attachments) maxBytes += bytes.length;
    const target = maxBytes <= scratch.length ? scratch : new Uint8Array(2 * maxBytes);
    if (target.length <= KEPT_SCRATCH_BYTES) scratch = target;

    let at = 0;
    const write = (part: string | Uint8Array): number => {
      if (typeof part === "string") return (at += encoder.encodeInto(part, target.subarray(at)).written);
      target.set(part, at);
      return (at += part.length);
    };
    // Text and bodies alternate, so the ends of the parts are the starts and ends of the bodies.
    const bounds = parts.map(write);
    const jsonBytes = write(text);
    attachments.forEach(write);
    [...bounds, bounds.length / 2, jsonBytes].forEach((word, i) => writeU32(target, at + WORD_BYTES * i, word));
    return target.subarray(0, at + WORD_BYTES * bounds.length + FOOTER_BYTES);
  }
}

/**
 * A received binary frame. Its fields are views of the frame's bytes, not copies. The methods throw a `SyntaxError`
 * that says what is malformed.
 */
export class BinaryFrame<Bytes extends Uint8Array = Uint8Array> {
  readonly json: Bytes;
  /** The start and the end of each listed body, in ascending order. */
  readonly bodies: number[] = [];
  private attachments: Uint8Array;

  constructor(frame: Bytes) {
    const footerAt = frame.length - FOOTER_BYTES;
    if (footerAt < 0) throw new SyntaxError("the binary frame is shorter than its trailer");
    const trailerAt = footerAt - 2 * WORD_BYTES * readU32(frame, footerAt);
    const jsonBytes = readU32(frame, footerAt + WORD_BYTES);
    if (jsonBytes > trailerAt) throw new SyntaxError("the binary frame is shorter than its trailer says");
    for (let at = trailerAt, previous = 0; at < footerAt; at += WORD_BYTES) {
      const bound = readU32(frame, at);
      if (bound <= previous || bound > jsonBytes) {
        throw new SyntaxError("the bodies of a binary frame must lie inside its JSON list, in order");
      }
      this.bodies.push((previous = bound));
    }
    // The cast is safe: a view of a `Buffer` is a `Buffer`.
    this.json = frame.subarray(0, jsonBytes) as Bytes;
    this.attachments = frame.subarray(jsonBytes, trailerAt);
  }

  /**
   * Returns the next attachment. @param length its size in bytes, as stated in the request or reply that it belongs to
   */
  takeAttachment(length: unknown): Uint8Array {
    const { attachments } = this;
    if (typeof length !== "number" || !Number.isInteger(length) || length < 0 || length > attachments.length) {
      throw new SyntaxError("an attachment's length must be a number of bytes that the binary frame has");
    }
    this.attachments = attachments.subarray(length);
    return attachments.subarray(0, length);
  }

  finish(): void {
    if (this.attachments.length > 0) throw new SyntaxError("the binary frame has bytes that belong to no attachment");
  }
}
