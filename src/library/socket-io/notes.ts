// What Socket.IO servers publish to their topic. Servers of different releases share a topic, so only add to this
// format.
import { Buffer } from "node:buffer";
import { type ClusterMessage, type ClusterResponse, MessageType, type Session } from "socket.io-adapter";
import { limits } from "../../core/kernel/limits.ts";
import { MufakatError } from "../client/errors.ts";
import { byteLength, RawJson } from "../client/json.ts";
import { ExactValueCollector, type ExactValues, restoreExactValues } from "./exact-values.ts";

export type SavedSession = Omit<Session, "missedPackets">;

export type Note =
  | { readonly kind: "message"; readonly message: ClusterMessage }
  /** An answer to `fetchSockets` comes in parts, and `total` counts the sockets of all of them. */
  | { readonly kind: "response"; readonly to: string; readonly response: ClusterResponse; readonly total?: number }
  /** Asks which servers have the namespace `nsp`. A new server omits `nsp`, to ask which other servers exist. */
  | { readonly kind: "roll-call"; readonly call: number; readonly nsp?: string }
  | {
      readonly kind: "present";
      readonly to: string;
      readonly call: number;
      readonly hasNamespace: boolean;
      readonly servers: readonly string[];
    }
  | { readonly kind: "gone"; readonly server: string }
  /**
   * Saves a disconnected client's session. `position` is the topic position of the last note that was applied to the
   * socket.
   */
  | { readonly kind: "session"; readonly nsp: string; readonly session: SavedSession; readonly position: number }
  /** Takes the saved session that was published with the same event key, so that it is restored only once. */
  | { readonly kind: "claim" }
  /** Tests whether an outage has ended. */
  | { readonly kind: "probe" }
  /** The sender has emitted packets that may not be in the topic. */
  | { readonly kind: "gap" };

export type SentNote = Note & { readonly from: string; readonly id: number };

/** The keys by which a recovery finds its events. */
export const PACKET_KEY = "packet";
export const GAP_KEY = "gap";
export const RECOVERY_KEYS: readonly string[] = [PACKET_KEY, GAP_KEY];
export const sessionKey = (pid: string): string => `session:${pid}`;

/** How deep `isPlainJson` looks. It also ends the search in a cycle. */
const PLAIN_DEPTH = 32;

/** The JSON field that marks binary data. It contains the server's random id, so a browser's object cannot have it. */
const bytesField = (from: string): string => `$bytes:${from}`;

/** @throws if the note is too large, or JSON cannot hold it */
export function encodeNote(note: SentNote): RawJson {
  const text = isPlainJson(note, PLAIN_DEPTH) ? JSON.stringify(note) : printAnyNote(note);
  const size = byteLength(text);
  if (size <= limits.maxEventBytes) return new RawJson(text);
  const message = `The packet takes ${size} bytes as JSON, with binary data in Base64: the limit is ${limits.maxEventBytes}. Store the data elsewhere, and emit its id.`;
  throw new MufakatError("too_large", message, { details: { max_bytes: limits.maxEventBytes } });
}

/** Whether the value needs no replacer, which makes `JSON.stringify` several times slower. */
function isPlainJson(value: unknown, depth: number): boolean {
  if (typeof value !== "object" || value === null) return typeof value !== "number" || Number.isFinite(value);
  const members = value as Record<string, unknown>;
  if (depth === 0 || members["toJSON"] !== undefined) return false;
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlainJson(item, depth - 1)) return false;
    return true;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in members) if (!isPlainJson(members[name], depth - 1)) return false;
  return true;
}

function printAnyNote(note: SentNote): string {
  const exact = new ExactValueCollector();
  const text = JSON.stringify(note, function (this: Record<string, unknown>, name: string, value: unknown) {
    // `value` is the result of `toJSON`, which has turned a Buffer into an object.
    const bytes = bytesOf(this[name]);
    const written = bytes === undefined ? value : { [bytesField(note.from)]: bytes.toString("base64") };
    exact.visit(this, name, written);
    // The node would refuse it too, but `JSON.stringify` takes seconds to overflow its stack.
    if (exact.depth > limits.maxJsonDepth) {
      throw new MufakatError("bad_request", `The packet has more than ${limits.maxJsonDepth} levels of nesting.`);
    }
    return written;
  });
  // A broadcast reaches the browsers as JSON anyway.
  const isBroadcast = note.kind === "message" && note.message.type === MessageType.BROADCAST;
  if (exact.tree === undefined || isBroadcast) return text;
  return `${text.slice(0, -1)},"exact":${JSON.stringify(exact.tree)}}`;
}

/** @throws if the event is not from an adapter */
export function decodeNote(text: string): SentNote {
  let note = JSON.parse(text) as (SentNote & { readonly exact?: ExactValues }) | null;
  if (typeof note?.from !== "string") {
    throw new MufakatError("bad_request", "Another program publishes to the topic. Give the adapter its own `topic`.");
  }
  const { exact, from } = note;
  const field = bytesField(from);
  if (text.includes(field)) {
    note = JSON.parse(text, (_, value: Record<string, unknown> | null) => {
      const base64 = value?.[field];
      return typeof base64 === "string" ? Buffer.from(base64, "base64") : value;
    }) as SentNote;
  }
  if (exact !== undefined) restoreExactValues(note, exact);
  return note;
}

function bytesOf(value: unknown): Buffer | undefined {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  return value instanceof ArrayBuffer ? Buffer.from(value) : undefined;
}
