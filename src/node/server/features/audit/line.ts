/** The format of the audit log: one signed JSON object per line, which names the hash of the line before. */
import { createHash } from "node:crypto";
import { z } from "zod";

const Count = z.int().nonnegative();
const Scalar = z.union([z.string(), z.number(), z.boolean()]);
export const Detail = z.union([Scalar, z.array(Scalar)]);
const sender = { token_id: z.string().optional(), address: z.string().optional(), operation: z.string() };

/** `value` is a public key in hex, or a DER certificate in base64. */
const Key = z.object({ type: z.enum(["ledger", "certificate", "none"]), value: z.string() });
export type AuditKey = z.output<typeof Key>;

const DenialSum = z.object({ ...sender, reason: z.string(), count: Count });
export type DenialSum = z.output<typeof DenialSum>;

const time = z.string();
const Event = z.discriminatedUnion("type", [
  // A `start` line begins each file and each run of the node. The key that it names signs this line and those that
  // follow.
  z.object({
    time,
    type: z.literal("start"),
    format: z.literal(1),
    node: z.string(),
    file: Count,
    oldest_file: Count,
    key: Key,
  }),
  z.object({
    time,
    type: z.literal("act"),
    ...sender,
    label: z.string().optional(),
    details: z.record(z.string(), Detail),
    result: z.string(),
  }),
  z.object({ time, type: z.literal("denials"), total: Count, sums: z.array(DenialSum) }),
  z.object({ time, type: z.literal("torn"), bytes: Count }),
  z.object({ time, type: z.literal("damage"), file: Count }),
  // Events could not be written. `lost` is their number, or null if the process ended before it could record the
  // number.
  z.object({ time, type: z.literal("gap"), lost: Count.nullable() }),
]);
export type AuditEvent = z.output<typeof Event>;

const Line = z.object({ seq: Count.max(2 ** 48), prev: z.string(), sig: z.string() }).and(Event);
export type AuditLine = z.output<typeof Line>;

/** A line's number and hash, which identify the log up to that line. */
export const Head = z.object({ seq: Count, hash: z.string() });
export type Head = z.output<typeof Head>;
export const EMPTY_HEAD: Head = { seq: 0, hash: "" };

/**
 * A prefix for domain separation. The same keys also sign ledger messages or TLS handshakes, none of which begins with
 * this text.
 */
const DOMAIN = "mufakat audit 1\n";
const OPENING = '{"seq":';
const SIGNATURE = /,"sig":"[0-9a-f]*"\}$/;

/** Returns the line that follows `head`, without its line break. */
export function encodeLine(head: Head, event: AuditEvent, sign: (bytes: Uint8Array) => Uint8Array): string {
  const body = JSON.stringify({ seq: head.seq + 1, ...event, prev: head.hash }).slice(0, -1);
  return `${body},"sig":"${sign(signedBytes(body)).toHex()}"}`;
}

/** @returns undefined if the text is not an audit line */
export function decodeLine(text: string): AuditLine | undefined {
  try {
    return SIGNATURE.test(text) ? Line.parse(JSON.parse(text)) : undefined;
  } catch {
    return undefined;
  }
}

export function signedBytes(text: string): Uint8Array {
  return Buffer.from(DOMAIN + text.replace(SIGNATURE, ""));
}

/** The hash covers the signature, so a reader of the ledger cannot confirm a guess at the line's content. */
export function hashLine(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** Whether a crash can have left this text after the last line break. A power loss may leave zeros. */
export function isTorn(rest: string): boolean {
  const [written = ""] = rest.split("\0", 1);
  const isWhole = /,"sig":"[^"]*"\}/.test(rest) && written === rest;
  return !isWhole && OPENING.startsWith(written.slice(0, OPENING.length));
}
