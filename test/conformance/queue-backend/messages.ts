import type { Delivery, NewMessage, Receipt } from "../../../src/core/queue/types.ts";

/** Longer than any test, so it never elapses. */
export const HOUR_MS = 3_600_000;
/** Short enough for a test to wait out. */
export const SOON_MS = 200;
/** Allows for rounding to whole ms and for the backend's separate clock. */
export const CLOCK_SLACK_MS = 20;

const utf8 = new TextEncoder();
const decoder = new TextDecoder();

export type MessageOptions = Partial<Omit<NewMessage, "body">>;

/** Encodes the text as a JSON string, because some transports accept only JSON. */
export function message(text: string, options: MessageOptions = {}): NewMessage {
  return rawMessage(utf8.encode(JSON.stringify(text)), options);
}

export function rawMessage(body: Uint8Array, options: MessageOptions = {}): NewMessage {
  const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: undefined, expiresMs: 0 };
  return { ...plain, ...options, body };
}

export function textOf({ body }: { readonly body: Uint8Array }): string {
  return JSON.parse(decoder.decode(body)) as string;
}

export function textsOf(messages: readonly { readonly body: Uint8Array }[]): string[] {
  return messages.map(textOf);
}

export function receiptsOf({ deliveries }: { readonly deliveries: readonly Delivery[] }): Receipt[] {
  return deliveries.map(({ receipt }) => receipt);
}

export function numbered(count: number, prefix = ""): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`);
}
