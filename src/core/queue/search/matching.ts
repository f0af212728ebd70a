import { encodeUtf8 } from "../../kernel/utf8.ts";
import { type Matcher, textOf } from "../../search/matcher.ts";
import type { MessageView } from "../types.ts";

type Failed = Pick<MessageView, "reason" | "deadReason">;

/** The stored form of an SQS message starts with these bytes, unless it is bare JSON. */
const ENVELOPE_START = encodeUtf8('{"$sqs":');

/**
 * A dead letter without a reason gets a placeholder text, so that it belongs to an error group that users can select.
 */
export function failureOf({ reason, deadReason }: Failed): string | undefined {
  if (reason !== undefined || deadReason === undefined) return reason;
  return deadReason === "expired" ? "(expired)" : "(no reason)";
}

/**
 * @param body is called only if the other conditions hold, because it may read a page
 * @param isNamed whether the search text `anywhere` equals the message's id
 */
export function isMatch(
  matcher: Matcher,
  message: Failed & Pick<MessageView, "publishedAtMs" | "deadAtMs">,
  body: () => Uint8Array,
  isNamed: boolean,
): boolean {
  const failure = failureOf(message);
  if (!matcher.matchesTime(message.deadAtMs || message.publishedAtMs) || !matcher.matchesError(failure)) return false;
  const occursOutsideData = isNamed || matcher.occursInReason(failure);
  if (occursOutsideData && !matcher.readsData) return true;
  const data = withoutEnvelope(body());
  return matcher.matchesData(data) && (occursOutsideData || matcher.occursInData(data));
}

/** Unwraps the body from a stored SQS message. Returns any other message unchanged. */
function withoutEnvelope(stored: Uint8Array): Uint8Array {
  if (!ENVELOPE_START.every((byte, at) => stored[at] === byte)) return stored;
  try {
    const { body } = JSON.parse(textOf(stored)) as { readonly body?: unknown };
    return typeof body === "string" ? encodeUtf8(body) : stored;
  } catch {
    return stored;
  }
}
