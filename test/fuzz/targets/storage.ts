/* The decoders of the data directory and of backups. Samples omit checksums and padding, which each case gets back. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { decodeIdentity, IDENTITY_FILE, rewriteIdentity } from "../../../src/node/io/disk/directory-identity.ts";
import { decodeRecord, encodeRecord } from "../../../src/node/server/features/queues/redis/records.ts";
import { BackupError } from "../../../src/core/wal/backup-error.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../src/core/kernel/bytes.ts";
import { crc32c } from "../../../src/core/kernel/crc32c.ts";
import { encodeConfiguration } from "../../../src/core/raft/configuration.ts";
import { BackupWriter } from "../../../src/core/wal/backup-format.ts";
import { BackupReader } from "../../../src/core/wal/backup-reader.ts";
import { decodeOutline, encodeOutline, type Outline } from "../../../src/core/wal/checkpoint-outline.ts";
import { LogDamageError, LogFormatError } from "../../../src/core/wal/errors.ts";
import { alignUnit, sealUnit, UNIT_HEAD_BYTES } from "../../../src/core/wal/frame.ts";
import {
  HARD_STATE_FILE,
  HARD_STATE_SLOT_BYTES,
  HardStateCopy,
  type HardStateSlot,
} from "../../../src/core/wal/hard-state-copy.ts";
import {
  decodeEntries,
  readRecords,
  writeExtent,
  writeOldestSegment,
  writeRecord,
} from "../../../src/core/wal/record-codec.ts";
import type { LogRecord } from "../../../src/core/wal/records.ts";
import { ScratchVolume } from "../../../src/core/wal/scratch-volume.ts";
import { encodeSegmentHead, type Segment, SEGMENT_HEAD_BYTES, segmentName } from "../../../src/core/wal/segment.ts";
import { contentOf } from "../../../src/core/wal/snapshot-content.ts";
import {
  decodeSnapshotHead,
  encodeSnapshotHead,
  SNAPSHOT_HEAD_BYTES,
  type SnapshotHead,
} from "../../../src/core/wal/snapshot-header.ts";
import { backupHead, joined, snapshotOf } from "../../support/cluster/backup-file.ts";
import {
  entries,
  entry,
  filler,
  flush,
  hardState,
  logStart,
  open,
  readAll,
  truncate,
} from "../../support/storage/wal.ts";
import { bytesOf, chunksOf, joinParts, splitParts, textOf, withChecksum, withoutPadding } from "../inputs.ts";
import { assertSame, encoderOf, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";
import { configurations } from "./peers.ts";

const SECTOR_BYTES = 512;
const NOTHING = new Uint8Array(0);
const segment: Segment = { number: 1, name: segmentName(1), bytes: 4096, salt: 1 };
const records: readonly LogRecord[] = [
  hardState(0, 1, 2),
  entries(0, entry(1, 1), entry(2, 1), entry(3, 1)),
  truncate(0, 3),
  entries(0, { ...entry(3, 2, encodeConfiguration(configurations[1]!)), kind: "configuration" }),
  logStart(0, 1),
  { type: "hardState", group: 1, hardState: { term: 3, vote: 0, floor: { index: 5, term: 2 } } },
  logStart(1, 8, 2, false),
  entries(1, entry(9, 3)),
];

function volumeOf(files: Readonly<Record<string, Uint8Array>>): ScratchVolume {
  return new ScratchVolume({
    list: () => Object.keys(files),
    size: (name) => files[name]!.length,
    read: (name, offset, length) => files[name]!.slice(offset, offset + length),
  });
}

function decodeRecords(input: Uint8Array): LogRecord[] {
  const read: LogRecord[] = [];
  readRecords(input, 0, input.length, {
    hardState: (group, state) => read.push({ type: "hardState", group, hardState: state }),
    truncate: (group, fromIndex) => read.push(truncate(group, fromIndex)),
    logStart: (group, point, keepsRest) => read.push({ type: "logStart", group, point, keepsRest }),
    entries: (group, first, count, bytes) =>
      count > 0 && read.push(entries(group, ...decodeEntries(first, count, bytes))),
    oldestSegment() {},
    extent() {},
  });
  return read;
}

function logRecords(): Subject {
  return roundTrip<readonly LogRecord[]>({
    values: [records, ...records.map((record) => [record])],
    encode: encoderOf((writer, list) => list.forEach((record) => writeRecord(writer, record))),
    decode: decodeRecords,
  });
}

/** A log that opens must yield all its entries, and the same ones after another restart. */
function opensLog(content: Uint8Array): boolean {
  const file = new Uint8Array(segment.bytes);
  file.set(content.subarray(0, file.length));
  const volume = volumeOf({ [segment.name]: file });
  const log = unlessRefused([LogDamageError, LogFormatError], () => open(volume));
  if (log === undefined) return false;
  const entriesOf = (opened: typeof log) => [...opened.recovered.keys()].map((group) => readAll(opened, group));
  assertSame(entriesOf(log), entriesOf(open(volume)), "the log changed in a restart");
  return true;
}

/** The parts are the segment's header and the body of each flush. */
function sealedSegments(): Subject {
  const preamble = new ByteWriter();
  preamble.patchU32(writeOldestSegment(preamble), 1);
  writeExtent(preamble, 2, { index: 4, term: 1, leaseTimeMs: 9 }, 4);
  const fields = withoutPadding(encodeSegmentHead(segment).subarray(0, -4));
  return {
    samples: [joinParts([fields, preamble.copy(), ...records.map(encoderOf(writeRecord))])],
    run(input) {
      const [head = NOTHING, ...bodies] = splitParts(input);
      const file = new ByteWriter(segment.bytes);
      file.raw(withChecksum(head, SEGMENT_HEAD_BYTES));
      let before = { sequence: 0, crc: 0 };
      for (const body of bodies) {
        const unit = new Uint8Array(alignUnit(UNIT_HEAD_BYTES + body.length));
        unit.set(body, UNIT_HEAD_BYTES);
        before = sealUnit(unit, segment, file.length, before.sequence + 1, before);
        file.raw(unit);
      }
      return opensLog(file.written());
    },
  };
}

/** Leaves the checksums wrong, to reach the code that tells a torn tail from corruption. */
function damagedSegments(): Subject {
  const volume = volumeOf({});
  const log = open(volume, { segmentBytes: segment.bytes });
  const samples = records.map((record) => {
    flush(log, record);
    return withoutPadding(volume.read(segment.name, 0, segment.bytes));
  });
  return { samples, run: opensLog };
}

function hardStates(): Subject {
  return roundTrip<Pick<HardStateSlot, "flush" | "hardStates">>({
    values: [
      {
        flush: 7,
        hardStates: new Map([
          [0, { term: 2, vote: 1 }],
          [1, { term: 3, vote: 0, floor: { index: 5, term: 2 } }],
        ]),
      },
    ],
    encode(slot) {
      const volume = volumeOf({});
      HardStateCopy.open(volume).write(slot.hardStates, slot.flush, () => {});
      return withoutPadding(volume.read(HARD_STATE_FILE, HARD_STATE_SLOT_BYTES, HARD_STATE_SLOT_BYTES - 4));
    },
    decode(input) {
      const { found } = HardStateCopy.open(volumeOf({ [HARD_STATE_FILE]: withChecksum(input, HARD_STATE_SLOT_BYTES) }));
      return found && { flush: found.flush, hardStates: found.hardStates };
    },
    refusals: [LogFormatError],
  });
}

const content = filler(8);
const heads: readonly SnapshotHead[] = configurations.map((configuration) => ({
  group: 0,
  snapshot: snapshotOf(content, { configuration }),
  heldBytes: content.length,
}));

/** Splits a snapshot header into its fields and its configuration. */
function headParts(head: Uint8Array): Uint8Array[] {
  const reader = new ByteReader(head, 12);
  for (let field = 0; field < 7; field++) reader.varint();
  return [head.subarray(0, reader.position), head.subarray(SECTOR_BYTES, SECTOR_BYTES + reader.varint())];
}

function sealHead(fields: Uint8Array = NOTHING, members: Uint8Array = NOTHING): Uint8Array {
  const head = new Uint8Array(SNAPSHOT_HEAD_BYTES);
  head.set(members.subarray(0, SNAPSHOT_HEAD_BYTES - SECTOR_BYTES), SECTOR_BYTES);
  const sector = new ByteWriter();
  sector.raw(fields);
  sector.varint(members.length);
  sector.u32(crc32c(head, SECTOR_BYTES));
  head.set(withChecksum(sector.written(), SECTOR_BYTES));
  return head;
}

function snapshotFiles(): Subject {
  return {
    samples: heads.map((head) => joinParts([...headParts(encodeSnapshotHead(head)), content])),
    run(input) {
      const [fields, members, state = NOTHING] = splitParts(input);
      const file = joined([sealHead(fields, members), state]);
      const head = decodeSnapshotHead(file);
      if (typeof head !== "object") return false;
      assertSame(decodeSnapshotHead(encodeSnapshotHead(head)), head, "the header changed in a round trip");
      // The scan of the directory rejects a file of another size before it reads the content.
      if (head.snapshot.totalBytes !== state.length) return false;
      const files = { read: (_name: string, at: number, length: number) => file.subarray(at, at + length) };
      return (
        unlessRefused([DecodeError], () => [...contentOf({ files }, 0, head.snapshot, undefined).parts()]) !== undefined
      );
    },
  };
}

function outlines(): Subject {
  const head = encodeSnapshotHead(heads[0]!);
  return roundTrip<Outline>({
    values: [{ ...heads[0]!, pieces: [-1, 1, 300].map((id) => ({ id, bytes: 70_000, crc: 5 })) }],
    encode: (outline) => encodeOutline(outline).slice(SNAPSHOT_HEAD_BYTES, -4),
    decode: (input) => decodeOutline(joined([head, withChecksum(input)])) as Outline | undefined,
    refusals: [],
  });
}

function readsBackup(chunks: readonly Uint8Array[]): Uint8Array | undefined {
  const contents: Uint8Array[] = [];
  const reader = new BackupReader({ content: (bytes) => contents.push(bytes) });
  return unlessRefused([BackupError], () => {
    for (const chunk of chunks) reader.take(chunk);
    reader.finish();
    return joined(contents);
  });
}

function backups(): Subject {
  const first = new BackupWriter().head({ ...backupHead, groups: 1 }).subarray(0, -4);
  return {
    samples: heads.map((head) => joinParts([first, ...headParts(encodeSnapshotHead(head)), content])),
    run(input) {
      const [head = NOTHING, fields, members, state = NOTHING] = splitParts(input);
      const writer = new BackupWriter();
      const body = writer.content(joined([withChecksum(head), sealHead(fields, members), state]));
      const read = readsBackup(chunksOf(joined([body, writer.end()])));
      if (read !== undefined) assertSame(read, state, "the backup yielded another state");
      return read !== undefined;
    },
  };
}

function identities(directory: string): Subject {
  const names = { clusterId: "0123", clusterName: "orders", nodeId: "node1" };
  rewriteIdentity(directory, {
    ...names,
    incarnation: 5,
    replica: 1,
    membership: configurations[2],
    shards: 8,
    shardReplicas: 3,
  });
  const samples = [bytesOf(readFileSync(join(directory, IDENTITY_FILE), "utf8"))];
  return { format: "json", samples, run: (input) => decodeIdentity(textOf(input)) !== undefined };
}

function redisRecords(): Subject {
  return roundTrip<ReturnType<typeof decodeRecord>>({
    values: [undefined, "group"].map((groupKey) => ({ priority: 3, expiresMs: 9_000, groupKey, body: content })),
    encode: (record) => new Uint8Array(encodeRecord(record)),
    decode: (input) => decodeRecord(Buffer.from(input)),
  });
}

export const storageTargets: readonly Target[] = [
  { name: "log-records", weight: 100, open: logRecords },
  { name: "log-segments", weight: 3, open: sealedSegments },
  { name: "log-damage", weight: 3, open: damagedSegments },
  { name: "hard-states", weight: 2, open: hardStates },
  { name: "snapshot-files", weight: 4, open: snapshotFiles },
  { name: "checkpoint-outlines", weight: 2, open: outlines },
  { name: "backups", weight: 3, open: backups },
  { name: "directory-identity", weight: 10, open: identities },
  { name: "redis-records", weight: 10, open: redisRecords },
];
