import { type ByteReader, type ByteWriter, demand } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import { ROLES } from "../../kernel/roles.ts";
import {
  type BlockReader,
  type BlockWriter,
  type Pieces,
  readList,
  type Steps,
  writeList,
} from "../../kernel/snapshot-blocks.ts";
import { readPositive, readText, readUpTo, writeText, writeUpTo } from "../../machine/codec.ts";
import type { AccessChange, AccessTable, AccessToken } from "./table.ts";

/** The index is the code in the log: append only. */
const KINDS: readonly AccessChange["kind"][] = ["create", "adopt", "revoke", "confirm"];
const ID_BYTES = 12;
const HASH_BYTES = 64;
/** The last instant that a `Date` can show. */
export const MAX_TIME_MS = 8.64e15;

export function writeAccessChange(writer: ByteWriter, change: AccessChange): void {
  writer.u8(KINDS.indexOf(change.kind));
  if (change.kind === "revoke") writeId(writer, change.id);
  else if (change.kind === "confirm") writer.varint(change.revision);
  else writeAccessToken(writer, change.token);
}

export function readAccessChange(reader: ByteReader): AccessChange {
  const kind = KINDS[reader.u8()];
  demand(kind !== undefined, "unknown access change");
  if (kind === "revoke") return { kind, id: readId(reader) };
  return kind === "confirm" ? { kind, revision: reader.varint() } : { kind, token: readAccessToken(reader) };
}

export function* writeAccessTable(out: BlockWriter, table: AccessTable): Pieces {
  out.bytes.varint(table.revision);
  writeUpTo(out.bytes, table.voidedAtMs ?? 0, MAX_TIME_MS);
  yield* writeList(out, table.tokens, writeAccessToken);
  yield* writeList(out, table.adopted, writeId);
  yield* writeList(out, table.confirmed, (bytes, [node, revision]) => {
    bytes.string(node);
    bytes.varint(revision);
  });
}

export function* readAccessTable(input: BlockReader): Steps<AccessTable> {
  const revision = readPositive(input.bytes);
  const voidedAtMs = readUpTo(input.bytes, MAX_TIME_MS);
  const tokens = yield* readList(input, readAccessToken);
  demand(new Set(tokens.map(({ id }) => id)).size === tokens.length, "duplicate access token");
  const adopted = yield* readList(input, readId);
  const confirmed = yield* readList(input, (bytes) => [bytes.string(), readUpTo(bytes, revision)] as const);
  return { revision, tokens, adopted, confirmed, ...(voidedAtMs > 0 && { voidedAtMs }) };
}

export function writeAccessToken(writer: ByteWriter, token: AccessToken): void {
  writeId(writer, token.id);
  writeText(writer, token.hash, HASH_BYTES, HASH_BYTES);
  writeText(writer, token.label, 1, limits.maxTokenLabelBytes);
  writer.u8(ROLES.indexOf(token.role));
  writeUpTo(writer, token.allow.length, limits.maxTokenGrants);
  for (const grant of token.allow) writeText(writer, grant, 1, limits.maxGrantBytes);
  writer.varint(token.rate);
  writeUpTo(writer, token.createdAtMs, MAX_TIME_MS);
  writeUpTo(writer, token.expiresAtMs, MAX_TIME_MS);
}

export function readAccessToken(reader: ByteReader): AccessToken {
  const id = readId(reader);
  const hash = readText(reader, HASH_BYTES, HASH_BYTES);
  const label = readText(reader, 1, limits.maxTokenLabelBytes);
  const role = ROLES[reader.u8()];
  demand(role !== undefined, "unknown role");
  const length = readUpTo(reader, limits.maxTokenGrants);
  const allow = Array.from({ length }, () => readText(reader, 1, limits.maxGrantBytes));
  const rate = reader.varint();
  const createdAtMs = readUpTo(reader, MAX_TIME_MS);
  return { id, hash, label, role, allow, rate, createdAtMs, expiresAtMs: readUpTo(reader, MAX_TIME_MS) };
}

function writeId(writer: ByteWriter, id: string): void {
  writeText(writer, id, ID_BYTES, ID_BYTES);
}

function readId(reader: ByteReader): string {
  return readText(reader, ID_BYTES, ID_BYTES);
}
