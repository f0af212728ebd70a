import { z } from "zod";
import { checkJson, type JsonBytes, toJsonText } from "../../../../api/json-text.ts";
import { isObject } from "../../../../api/text/json.ts";

// The stored form of an SQS message. It is JSON, so native receivers can read it and native publishers can write it.

const Attribute = z.object({
  DataType: z.string(),
  StringValue: z.string().optional(),
  BinaryValue: z.base64().optional(),
});

const Envelope = z.object({
  body: z.string(),
  // `z.record` would leave out an attribute named `__proto__`.
  attributes: z.custom<Readonly<Record<string, z.output<typeof Attribute>>>>(areAttributes).optional(),
  trace_header: z.string().optional(),
  dedupe_id: z.string().optional(),
  group: z.string().optional(),
  /**
   * Set in a dead-letter queue: the queue that the message came from, its original id, its number of deliveries and
   * when it was sent.
   */
  moved: z
    .object({
      source: z.string(),
      id: z.string(),
      receives: z.int(),
      sent_at_ms: z.int(),
      /** The reason given by the message's last nack through the native (non-SQS) API. */
      reason: z.string().optional(),
      /**
       * Set if the trace header was hidden from native receivers (see `traced-message.ts`). A redrive hides it again.
       */
      hides_trace: z.boolean().optional(),
    })
    .optional(),
});
export type Envelope = z.output<typeof Envelope>;

/** An envelope starts with exactly these characters. */
const MARKER = '{"$sqs":';
/** Most text that is not JSON fails this test, which is much cheaper than a failed parse. */
const JSON_START = /^[ \t\r\n]*(?:[{["]|-?\d+(?:[.eE\s]|$)|(?:true|false|null)\s*$)/;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Encodes a message for storage. A message that has only a body is stored without an {@link Envelope} if that body is
 * JSON which a native publisher could have sent.
 */
export function encodeEnvelope(envelope: Envelope): JsonBytes {
  const { body, attributes, trace_header, dedupe_id, group, moved } = envelope;
  const isPlain = (attributes ?? trace_header ?? dedupe_id ?? group ?? moved) === undefined;
  return (isPlain ? bare(body) : undefined) ?? toJsonText({ $sqs: 1, ...envelope }).bytes;
}

/**
 * Decodes a stored message. Bytes that are not a valid {@link Envelope} are a plain message, whose body is their JSON
 * text.
 */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const text = decoder.decode(bytes);
  return (text.startsWith(MARKER) ? Envelope.safeParse(JSON.parse(text)).data : undefined) ?? { body: text };
}

function bare(body: string): JsonBytes | undefined {
  if (!JSON_START.test(body) || body.startsWith(MARKER)) return undefined;
  try {
    return checkJson(encoder.encode(body));
  } catch {
    return undefined;
  }
}

function areAttributes(value: unknown): boolean {
  return isObject(value) && Object.values(value).every((each) => Attribute.safeParse(each).success);
}
