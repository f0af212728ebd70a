import { isAscii, isUtf8 } from "node:buffer";
import type { z } from "zod";
import { BinaryFrame } from "../../src/api/binary-frame.ts";
import { closeCodes, Hello } from "../../src/api/connection.ts";
import { ApiError, badField } from "../../src/api/errors.ts";
import { type JsonText, parseAroundBodies } from "../../src/api/json-text.ts";
import type { Operation, Payload } from "../../src/api/operation.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { utf8Length } from "../../src/core/kernel/utf8.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import type { RawInput } from "../../src/node/server/plumbing/dispatch/validate.ts";
import type { WireFrame } from "../../src/node/server/plumbing/http/request-controls.ts";
import type { ClientLimit } from "../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { JsonSplit } from "../../src/api/text/json-split.ts";
import { checkBounds, isObject } from "../../src/api/text/json.ts";
import { add, checkedContent, placesOf, readOrRefuse, tooLarge } from "../http/input.ts";

/** The client broke the protocol in a way that no reply can report. The connection closes. */
export class ProtocolError extends Error {
  override name = "ProtocolError";

  constructor(
    readonly closeCode: number,
    message: string,
    readonly limit?: ClientLimit,
  ) {
    super(message);
  }
}

export type WireRequest = readonly [
  id: number,
  name: string,
  input?: unknown,
  options?: unknown,
  attachmentBytes?: unknown,
];

/** The operations of a connection, by name. */
type Offered = ReadonlyMap<unknown, { readonly operation: Pick<Operation, "payload" | "attaches"> }>;

interface ScannedFrame {
  readonly split: JsonSplit;
  /** The parsed requests, in which each body (the user's own JSON) is left unparsed as a {@link JsonText}. */
  readonly requests: readonly WireRequest[];
}

/**
 * Guesses whether a frame has bodies, because plain `JSON.parse` is faster for a frame without any. A wrong guess costs
 * only time: if the pattern misses a body, the frame is scanned when that request's input is read.
 */
const LIKELY_BODY = /"data"|"operation"|"stores\.(?:set|transaction|batch)"/;
const encoder = new TextEncoder();

/** @throws {ProtocolError} */
export function readHello(text: string): z.output<typeof Hello> {
  if (text.length > nodeLimits.maxHelloBytes || utf8Length(text) > nodeLimits.maxHelloBytes) {
    throw new ProtocolError(
      closeCodes.tooLarge,
      `the first frame must be at most ${nodeLimits.maxHelloBytes} bytes`,
      "maxHelloBytes",
    );
  }
  const hello = Hello.safeParse(readFrame(() => JSON.parse(text)));
  if (hello.success) return hello.data;
  throw new ProtocolError(closeCodes.malformed, 'the first frame must be {"version": 1}, with an optional "token"');
}

/**
 * Returns the text of a frame that arrived before the node sent its `welcome` frame. Binary frames are not allowed
 * until that frame has offered them.
 *
 * @throws {ProtocolError}
 */
export function earlyText(frame: WireFrame): string {
  if (typeof frame === "string") return frame;
  throw new ProtocolError(closeCodes.binary, "frames must be text until the welcome");
}

/** The frame's length in characters, so that a limit allows as much text in any script, in either kind of frame. */
export function textLength(frame: WireFrame): number {
  if (typeof frame === "string" || isAscii(frame)) return frame.length;
  let characters = 0;
  // A byte of the form 10xxxxxx continues a character.
  for (const byte of frame) if (byte >> 6 !== 2) characters++;
  // A binary attachment could consist only of continuation bytes, so count at least a third of the bytes.
  return Math.max(characters, Math.ceil(frame.length / 3));
}

/** A cheap test that does not parse the frame. It is false only if the frame certainly contains no `cancel`. */
export function mayCancel(frame: WireFrame): boolean {
  const searched = typeof frame === "string" ? frame : Buffer.from(frame.buffer, frame.byteOffset, frame.length);
  return searched.includes('"cancel"');
}

/** A frame of requests. Its shape is checked as a whole, so a malformed frame executes nothing. */
export class RequestFrame {
  readonly requests: readonly WireRequest[];
  private scanned: ScannedFrame | undefined;
  /** The JSON, until it has been scanned. */
  private json: WireFrame;
  /** The attachments of a binary frame, indexed by the position of their request. */
  private readonly attachments: readonly (Uint8Array | undefined)[] | undefined;

  /** @throws {ProtocolError} */
  constructor(
    frame: WireFrame,
    private readonly offered: Offered,
  ) {
    const binary = typeof frame === "string" ? undefined : openBinary(frame);
    const json = (this.json = binary?.json ?? frame);
    // The runtime validates the UTF-8 of a text frame, but not that of the JSON inside a binary frame.
    if (typeof json !== "string" && !isUtf8(json))
      throw new ProtocolError(closeCodes.malformed, "the JSON is not UTF-8");
    const requests: unknown = readFrame(() =>
      typeof json !== "string" || LIKELY_BODY.test(json) ? this.scan().requests : JSON.parse(json),
    );
    if (!Array.isArray(requests) || !requests.every(binary === undefined ? isTextRequest : isRequest)) {
      throw new ProtocolError(closeCodes.malformed, "a frame must be a list of [id, operation, input, options]");
    }
    if (requests.length > nodeLimits.maxConnectionRequests) {
      throw new ProtocolError(
        closeCodes.tooLarge,
        `a frame may have ${nodeLimits.maxConnectionRequests} requests`,
        "maxConnectionRequests",
      );
    }
    this.requests = requests;
    this.attachments = binary && readBinary(closeCodes.malformed, () => takeAttachments(binary, requests, offered));
  }

  hasAttachment(at: number): boolean {
    return this.attachments?.[at] !== undefined;
  }

  /** The unvalidated input of one request, in the form that the HTTP route would have read. @throws {ApiError} */
  input(at: number, payload: Payload | undefined, segments: readonly string[], isKey = false): RawInput {
    const given = this.requests[at]?.[2];
    const input = isKey ? { key: given } : (given ?? {});
    if (!isObject(input)) throw new ApiError("bad_request", { message: "The input must be a JSON object." });
    for (const field of segments) {
      // A URL path cannot contain these names, so HTTP clients and the command line could never reach such an object.
      if (input[field] === "." || input[field] === "..") throw badField(field, 'must not be "." or ".."');
    }
    const attachment = this.attachments?.[at];
    const [attachedField] = (attachment && this.offered.get(this.requests[at]?.[1])?.operation.attaches) ?? [];
    if (attachedField !== undefined) return add({ ...input }, attachedField, attachment);
    if (payload === undefined) return input;
    if ("content" in payload)
      return { ...input, [payload.content]: decodeContent(payload.content, input[payload.content]) };
    const { split, requests } = this.scanned ?? this.scan();
    const kept = (requests[at]?.[2] ?? {}) as RawInput;
    // The size limits of an HTTP body apply to the part of the input that would be the body of an HTTP request.
    const body = "whole" in payload ? (kept[payload.whole] as JsonText | undefined)?.bytes : split.sourceAt(at);
    if (body === undefined) return kept;
    if (body.length > limits.maxBodyBytes) throw tooLarge();
    if (split.mayExceed(limits.maxJsonDepth, limits.maxJsonFields)) readOrRefuse("The input", () => checkBounds(body));
    return kept;
  }

  private scan(): ScannedFrame {
    // A binary frame lists where its bodies (the user's own JSON values) are, but the client is not trusted, so the
    // bodies are scanned anyway.
    const bytes = typeof this.json === "string" ? encoder.encode(this.json) : this.json;
    const split = JsonSplit.frame(bytes, (_, name) => placesOf(this.offered.get(name)?.operation.payload));
    // The frame stays in memory until its last call ends, and only the bytes are still needed.
    this.json = "";
    return (this.scanned = { split, requests: parseAroundBodies(split) as WireRequest[] });
  }
}

function readFrame(read: () => unknown): unknown {
  try {
    return read();
  } catch {
    throw new ProtocolError(closeCodes.malformed, "the frame is not JSON");
  }
}

function openBinary({ buffer, byteOffset, length }: Uint8Array): BinaryFrame {
  // The runtime delivers a `Buffer`, whose `slice` does not copy. A stored body would then keep its whole frame in
  // memory.
  return readBinary(closeCodes.binary, () => new BinaryFrame(new Uint8Array(buffer, byteOffset, length)));
}

function readBinary<Value>(closeCode: number, read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new ProtocolError(closeCode, error.message);
  }
}

/** @throws {SyntaxError} */
function takeAttachments(
  frame: BinaryFrame,
  requests: readonly WireRequest[],
  offered: Offered,
): (Uint8Array | undefined)[] {
  const attachments = requests.map(([, name, , , length]) => {
    if (length === undefined) return undefined;
    if (offered.get(name)?.operation.attaches === undefined) throw new SyntaxError("the operation takes no attachment");
    return frame.takeAttachment(length);
  });
  frame.finish();
  return attachments;
}

function isRequest(value: unknown): value is WireRequest {
  return Array.isArray(value) && value.length <= 5 && Number.isSafeInteger(value[0]) && typeof value[1] === "string";
}

function isTextRequest(value: unknown): value is WireRequest {
  return isRequest(value) && value.length <= 4;
}

function decodeContent(field: string, value: unknown): unknown {
  const { type, base64, ...others } = isObject(value) ? value : {};
  const bytes = Buffer.from(typeof base64 === "string" ? base64 : "", "base64");
  // The decoder silently skips invalid characters, so encode the bytes again to detect them.
  if (bytes.toString("base64") !== base64 || Object.keys(others).length > 0) {
    throw badField(field, 'must be {"type": …, "base64": …} with padded base64');
  }
  // The type must be a valid header value, because HTTP clients that read the value get it as `Content-Type`.
  if (typeof type !== "string" || !/^[!-~][ -~]*$/.test(type) || type.length > nodeLimits.maxContentTypeBytes) {
    throw badField(
      `${field}.type`,
      `must be a content type of 1 to ${nodeLimits.maxContentTypeBytes} ASCII characters`,
    );
  }
  if (bytes.length > limits.maxBodyBytes) throw tooLarge();
  return checkedContent(new Uint8Array(bytes), type);
}
