/** How a message changes on its way into a dead-letter queue, and out of it. */
import type { JsonBytes } from "../../../../api/json-text.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { withAttributes } from "../../../../core/queue/message-attributes.ts";
import type { NewMessage } from "../../../../core/queue/types.ts";
import type { StoredMessageView } from "../../../../core/queue/views.ts";
import { decodeEnvelope, encodeEnvelope } from "../envelope.ts";
import { encodeTraced, nativeData } from "../traced-message.ts";

/** @param isUpgraded whether the shards have `LEVEL_0_4` */
export function asDeadLetter(source: string, id: string, letter: StoredMessageView, isUpgraded: boolean): NewMessage {
  const { attempt, publishedAtMs, reason } = letter;
  const envelope = decodeEnvelope(letter.body);
  const first = envelope.moved ?? { id, receives: 0, sent_at_ms: publishedAtMs };
  const moved = { ...first, source, receives: first.receives + attempt };
  const hidesTrace = nativeData(letter.body as JsonBytes).bytes !== letter.body;
  const more = isUpgraded && { reason, ...(hidesTrace && { hides_trace: true }) };
  const wrapped = encodeEnvelope({ ...envelope, moved: { ...moved, ...more } });
  // A message that has no room for its history moves without it.
  const body = wrapped.length <= (isUpgraded ? limits.maxStoredBodyBytes : limits.maxBodyBytes) ? wrapped : letter.body;
  // The dedupe id prevents a second copy if the message was already published to the target below `LEVEL_0_4`.
  return newMessageOf(letter, body, `moved:${id}:${attempt}`);
}

/**
 * A redriven message is a new message, as in SQS. It has no dedupe id, because its target may remember the original.
 */
export function asRedriven(letter: StoredMessageView): NewMessage {
  const { moved, ...envelope } = decodeEnvelope(letter.body);
  if (moved === undefined) return newMessageOf(letter, letter.body, undefined);
  const { trace_header: header, ...untraced } = envelope;
  const isTraced = moved.hides_trace === true && header !== undefined;
  return newMessageOf(letter, isTraced ? encodeTraced(untraced, header) : encodeEnvelope(envelope), undefined);
}

function newMessageOf(letter: StoredMessageView, body: Uint8Array, dedupeId: string | undefined): NewMessage {
  return withAttributes({ body, delayMs: 0, priority: letter.priority, expiresMs: 0, dedupeId }, letter);
}
