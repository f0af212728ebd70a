import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { closestSpelling } from "../../src/api/text/spelling.ts";
import { replyFailure } from "../../src/library/client/http-transport.ts";
import { decodeRecord, encodeRecord } from "../../src/node/server/features/queues/redis/records.ts";
import { ByteWriter, DecodeError } from "../../src/core/kernel/bytes.ts";
import { readPemFile } from "../../src/node/server/plumbing/tls/pem-file.ts";
import { createAuthority } from "../../src/node/server/plumbing/tls/signing.ts";
import { MemoryVolume } from "../../src/sim/fakes/memory-volume.ts";
import { parseExactly } from "../../src/api/text/exact-json.ts";
import { LogCorruptError } from "../../src/core/wal/errors.ts";
import { alignUnit, sealUnit, UNIT_HEAD_BYTES } from "../../src/core/wal/frame.ts";
import { writeOldestSegment } from "../../src/core/wal/record-codec.ts";
import { decodeSegmentHead, SEGMENT_HEAD_BYTES, segmentName } from "../../src/core/wal/segment.ts";
import { bytesOf, stored } from "../fuzz/inputs.ts";
import { open } from "../support/storage/wal.ts";

test("a log segment that declares itself obsolete is refused, not deleted", () => {
  const volume = new MemoryVolume();
  open(volume);
  const name = segmentName(1);
  const segment = { ...decodeSegmentHead(volume.read(name, 0, SEGMENT_HEAD_BYTES))!, name };
  const unit = new ByteWriter();
  unit.skip(UNIT_HEAD_BYTES);
  unit.patchU32(writeOldestSegment(unit), 2);
  unit.skip(alignUnit(unit.length) - unit.length);
  sealUnit(unit.written(), segment, SEGMENT_HEAD_BYTES, 1, { sequence: 0, crc: 0 });
  volume.write(name, SEGMENT_HEAD_BYTES, unit.written());
  expect(() => open(volume)).toThrow(LogCorruptError);
  expect(volume.list()).toContain(name);
});

test("a Redis record that ends inside its header or group is refused", () => {
  const record = encodeRecord({ priority: 1, expiresMs: 2, groupKey: "group", body: new Uint8Array(0) });
  for (let end = 0; end < record.length; end++)
    expect(() => decodeRecord(record.subarray(0, end))).toThrow(DecodeError);
  expect(() => decodeRecord(record.fill(0xff, 7))).toThrow(DecodeError);
});

// With quadratic time, the zeros exceed the test's deadline.
test("a JSON number with a million zeros is parsed exactly", () => {
  const text = `1${"0".repeat(1e6)}1`;
  expect(JSON.stringify(parseExactly(text)) === text).toBe(true);
});

test("a certificate with a damaged public key is refused with its place in the file", async () => {
  const { certificate } = await createAuthority("orders", { notBefore: new Date(0), notAfter: new Date(2e12) });
  const der = Buffer.from(certificate.raw);
  const key = certificate.publicKey.export({ type: "spki", format: "der" });
  der[der.indexOf(key) + key.length - 1]! ^= 1;
  const directory = mkdtempSync(join(tmpdir(), "mufakat-pem-"));
  try {
    const pem = bytesOf(`-----BEGIN CERTIFICATE-----\n${der.toBase64()}\n-----END CERTIFICATE-----\n`);
    expect(() => readPemFile(stored(join(directory, "ca.pem"), pem), "")).toThrow(
      "is damaged or cut short in PEM block 1",
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("an error reply whose message is not text counts as a foreign reply", () => {
  const body = Buffer.from('{"error":{"code":"no_leader","message":{"toString":1}}}');
  expect(replyFailure("http://a:1", new Response(null, { status: 503 }), body).code).toBe("bad_reply");
});

// Comparing the name with each candidate exceeds the test's deadline.
test("a huge unknown setting gets no suggestion", () => {
  expect(closestSpelling("a".repeat(1e6), new Array<string>(10_000).fill("election-timeout-ms"))).toBeUndefined();
});
