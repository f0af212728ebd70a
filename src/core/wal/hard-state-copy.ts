import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, unlessMalformed } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import type { GroupId, HardState } from "../raft/types.ts";
import { LogFormatError, tryWrite, UnwrittenError } from "./errors.ts";
import { readU32, writeU32 } from "../kernel/integers.ts";
import type { Volume } from "./volume.ts";

export const HARD_STATE_FILE = "hard-state";
/** Two slots are written alternately, so a torn write never destroys state that the node has acted on. */
export const HARD_STATE_SLOT_BYTES = 4096;
const SLOTS = 2;
const FORMAT = 1;
const MAGIC = 0x746f7668; // "hvot"
const CRC_AT = HARD_STATE_SLOT_BYTES - 4;

export interface HardStateSlot {
  /** Counts slot writes from 1; the slot with the higher number is newer. 0 marks the initial empty slot. */
  readonly sequence: number;
  /** The sequence number of the durable log flush with this state. */
  readonly flush: number;
  readonly hardStates: ReadonlyMap<GroupId, HardState>;
}

/** The state found when the copy was opened. */
export interface FoundHardStates extends HardStateSlot {
  /** Both slots are readable and consecutive, so no newer slot was lost. */
  readonly isNewest: boolean;
}

type Done = (error?: Error) => void;

/**
 * The second copy of every group's term, vote and `Floor` (the end of a lost log), in a file separate from the log
 * (rule D7). Without the copy, a node whose damaged log lost its vote in term 9 would return to term 8, and could vote
 * for another candidate in term 9.
 *
 * When a term, vote or floor changes, the copy is written after the log flush that holds the change, and before
 * anything that depends on the change. The copy is therefore never newer than an intact log; a newer copy proves that
 * the log has lost its tail.
 */
export class HardStateCopy {
  private sequence: number;
  private exists: boolean;

  private constructor(
    private readonly volume: Volume,
    /** The newest readable slot, if any. */
    readonly found: FoundHardStates | undefined,
  ) {
    this.sequence = found?.sequence ?? 0;
    // Recreate an unreadable file, or its remains would later look like a lost newer slot.
    this.exists = found !== undefined && isWhole(volume);
  }

  /** @throws {LogFormatError} if a newer release wrote the file */
  static open(volume: Volume, pathOf: (name: string) => string = (name) => name): HardStateCopy {
    if (!volume.list().includes(HARD_STATE_FILE)) return new HardStateCopy(volume, undefined);
    const slots = Array.from({ length: SLOTS }, (_, slot) =>
      volume.read(HARD_STATE_FILE, slot * HARD_STATE_SLOT_BYTES, HARD_STATE_SLOT_BYTES),
    );
    const read = slots.map((bytes) => decodeSlot(bytes, pathOf)).filter((slot) => slot !== undefined);
    const [newest, older] = read.sort((a, b) => b.sequence - a.sequence);
    if (newest === undefined) return new HardStateCopy(volume, undefined);
    return new HardStateCopy(volume, { ...newest, isNewest: older?.sequence === newest.sequence - 1 });
  }

  /**
   * Syncs both slots of the copy, and makes the newer slot match the log's hard states. Called once at startup, because
   * the data just read may exist only in the page cache (rule D5). Otherwise a slot that a killed process wrote but
   * never synced would pass as durable. After a power cut and damage to the log, the node would use an older vote.
   */
  level(hardStates: ReadonlyMap<GroupId, HardState>, flush: number, done: Done): void {
    const { found } = this;
    const finish: Done = (error) => {
      if (error !== undefined || (found?.isNewest === true && isEqual(found.hardStates, hardStates))) done(error);
      else this.write(hardStates, flush, done);
    };
    if (this.exists && found !== undefined) this.store(found, finish);
    else finish();
  }

  /**
   * @param flush the sequence number of the durable log flush that holds the same states
   * @param done after an {@link UnwrittenError} the write may be retried
   */
  write(hardStates: ReadonlyMap<GroupId, HardState>, flush: number, done: Done): void {
    if (this.exists) {
      this.store({ sequence: ++this.sequence, flush, hardStates }, (error) => {
        // The slots' sequence numbers must stay consecutive.
        if (error instanceof UnwrittenError) this.sequence--;
        done(error);
      });
    } else this.create((error) => (error === undefined ? this.write(hardStates, flush, done) : done(error)));
  }

  private store(slot: HardStateSlot, done: Done): void {
    const at = (slot.sequence % SLOTS) * HARD_STATE_SLOT_BYTES;
    const failure = tryWrite(this.volume, HARD_STATE_FILE, at, encodeSlot(slot));
    if (failure === undefined) this.volume.sync(HARD_STATE_FILE, done);
    else done(failure);
  }

  /**
   * Creates the file, replacing an unusable one. Both slots are valid from the first write on. If zeros meant "never
   * written", corruption could zero the slot with the node's first vote. With a damaged log too, the node would assume
   * that it had never voted.
   */
  private create(done: Done): void {
    const { volume } = this;
    const made: Done = (error) => {
      this.exists = error === undefined;
      if (error === undefined) this.store({ sequence: 0, flush: 0, hardStates: new Map() }, done);
      else done(error);
    };
    const create: Done = (error) => {
      if (error !== undefined) done(error);
      else volume.create(HARD_STATE_FILE, SLOTS * HARD_STATE_SLOT_BYTES, made);
    };
    if (volume.list().includes(HARD_STATE_FILE)) volume.remove(HARD_STATE_FILE, create);
    else create();
  }
}

function isEqual(ours: ReadonlyMap<GroupId, HardState>, theirs: ReadonlyMap<GroupId, HardState>): boolean {
  if (ours.size !== theirs.size) return false;
  for (const [group, hardState] of theirs) {
    const own = ours.get(group);
    if (own === undefined || !isSame(own, hardState)) return false;
  }
  return true;
}

function isSame(one: HardState, other: HardState): boolean {
  if (one.term !== other.term || one.vote !== other.vote) return false;
  return one.floor?.index === other.floor?.index && one.floor?.term === other.floor?.term;
}

function isWhole(volume: Volume): boolean {
  return volume.list().includes(HARD_STATE_FILE) && volume.size(HARD_STATE_FILE) === SLOTS * HARD_STATE_SLOT_BYTES;
}

function encodeSlot({ sequence, flush, hardStates }: HardStateSlot): Uint8Array {
  const writer = new ByteWriter(HARD_STATE_SLOT_BYTES);
  writer.u32(MAGIC);
  writer.u32(FORMAT);
  writer.varint(sequence);
  writer.varint(flush);
  writer.varint(hardStates.size);
  for (const [group, { term, vote, floor }] of hardStates) {
    for (const value of [group, term, vote]) writer.varint(value);
    writer.u8(floor === undefined ? 0 : 1);
    if (floor !== undefined) for (const value of [floor.index, floor.term]) writer.varint(value);
  }
  assert(writer.length <= CRC_AT, "hard states do not fit in one slot");
  writer.skip(HARD_STATE_SLOT_BYTES - writer.length);
  const bytes = writer.copy();
  writeU32(bytes, CRC_AT, crc32c(bytes, 0, CRC_AT));
  return bytes;
}

function decodeSlot(bytes: Uint8Array, pathOf: (name: string) => string): HardStateSlot | undefined {
  if (bytes.length < HARD_STATE_SLOT_BYTES || readU32(bytes, 0) !== MAGIC) return undefined;
  if (readU32(bytes, CRC_AT) !== crc32c(bytes, 0, CRC_AT)) return undefined;
  const format = readU32(bytes, 4);
  if (format > FORMAT) throw LogFormatError.of(pathOf(HARD_STATE_FILE), format, FORMAT);
  return unlessMalformed(() => decodeFacts(new ByteReader(bytes, 8, CRC_AT)));
}

function decodeFacts(reader: ByteReader): HardStateSlot {
  const sequence = reader.varint();
  const flush = reader.varint();
  const hardStates = new Map<GroupId, HardState>();
  for (let left = reader.varint(); left > 0; left--) {
    const group = reader.varint();
    const hardState = { term: reader.varint(), vote: reader.varint() };
    const hasFloor = reader.u8() === 1;
    const floor = hasFloor ? { index: reader.varint(), term: reader.varint() } : undefined;
    hardStates.set(group, floor === undefined ? hardState : { ...hardState, floor });
  }
  return { sequence, flush, hardStates };
}
