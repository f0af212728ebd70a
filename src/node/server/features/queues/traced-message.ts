/**
 * The stored form of an SQS message that has only a body and the trace header of its request. Tracers and load
 * balancers add that header without the sender's knowledge, so it must not change the data that native receivers get.
 */
import { type JsonBytes, JsonText, toJsonText } from "../../../../api/json-text.ts";
import { decodeEnvelope, encodeEnvelope, type Envelope } from "./envelope.ts";

const START = new TextEncoder().encode('{"$sqs":2,"trace_header":');

/** @param header the request's trace header, which is stored unless the message has one of its own */
export function encodeTraced(envelope: Envelope, header: string): JsonBytes {
  const { body, ...others } = envelope;
  return Object.values(others).every((value) => value === undefined)
    ? toJsonText({ $sqs: 2, trace_header: header, body }).bytes
    : encodeEnvelope({ ...envelope, trace_header: envelope.trace_header ?? header });
}

/** The `data` of a stored message in the native API. */
export function nativeData(stored: JsonBytes): JsonText {
  for (let at = 0; at < START.length; at++) if (stored[at] !== START[at]) return new JsonText(stored);
  const { body, trace_header } = decodeEnvelope(stored);
  return new JsonText(trace_header === undefined ? stored : encodeEnvelope({ body }));
}
