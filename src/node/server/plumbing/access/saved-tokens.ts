import { join } from "node:path";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import { ByteReader, ByteWriter, demand } from "../../../../core/kernel/bytes.ts";
import { crc32c } from "../../../../core/kernel/crc32c.ts";
import { readAccessToken, writeAccessToken } from "../../../../core/control/access/codec.ts";
import type { AccessTable, AccessToken } from "../../../../core/control/access/table.ts";

/*
 * A node keeps a copy of the tokens that it last applied. A restarted node applies its log only once it has a leader.
 * Without the copy it would refuse to show its status during an outage, or show it to a token from an old snapshot.
 *
 * The file is base64 of: format, revision, tokens, CRC-32C.
 */

export type SavedTokens = Pick<AccessTable, "revision" | "tokens">;

const FILE = "known-tokens";
const FORMAT = 1;
const CHECKSUM_BYTES = 4;

export function saveTokens(directory: string, { revision, tokens }: SavedTokens): void {
  const writer = new ByteWriter(1024);
  writer.u8(FORMAT);
  writer.varint(revision);
  for (const token of tokens) writeAccessToken(writer, token);
  writer.u32(crc32c(writer.written()));
  writeFileDurably(join(directory, FILE), `${writer.written().toBase64()}\n`);
}

/** @throws if the file exists but is unreadable or damaged */
export function loadTokens(directory: string): SavedTokens | undefined {
  const text = readFileIfThere(join(directory, FILE));
  if (text === undefined) return undefined;
  const bytes = Buffer.from(text, "base64");
  const end = bytes.length - CHECKSUM_BYTES;
  demand(end > 0 && bytes.readUInt32LE(end) === crc32c(bytes, 0, end), `${FILE} has a wrong checksum`);
  const reader = new ByteReader(bytes, 0, end);
  demand(reader.u8() === FORMAT, `${FILE} has an unknown format`);
  const revision = reader.varint();
  const tokens: AccessToken[] = [];
  while (reader.remaining > 0) tokens.push(readAccessToken(reader));
  return { revision, tokens };
}
