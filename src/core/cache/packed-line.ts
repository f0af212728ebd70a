import { assert } from "../kernel/assert.ts";
import type { ByteReader, ByteWriter } from "../kernel/bytes.ts";
import type { Copy, Line, Ownership, SeenLine } from "./line.ts";
import type { LineState } from "./line-table.ts";
import { type PackedRef, USED } from "./packed-entries.ts";

/** The states in which a line can be packed. */
const states = ["S", "E", "M"] as const satisfies readonly LineState[];
/**
 * Bits in the record's tag word, so that a hit need not decode the record: the state, whether there is a TTL, and
 * `isKept`.
 */
const STATE = 2;
const EXPIRES = 8;
const KEPT = 16;
/** A packed record's tag (a word updated in place) holds the epochs since it was packed, times this value. */
const EPOCH = 32;
const OWNED = 1;
const JSON_TYPE = 2;
const JSON_CONTENT = "application/json";

/** Writes an idle line as bytes, without its key. @returns the record's tag word */
export function writeLine(writer: ByteWriter, line: Line): number {
  const { state, isKept, epoch, ownership, isUsed } = line;
  const { value, version, expiresAtMs } = line.copy as Copy;
  const isJson = value.contentType === JSON_CONTENT;
  const expires = expiresAtMs !== Number.POSITIVE_INFINITY;
  writer.u8((ownership === undefined ? 0 : OWNED) | (isJson ? JSON_TYPE : 0));
  // Round down, so that packing never extends a TTL.
  if (expires) writer.varint(Math.floor(Math.max(0, expiresAtMs)));
  writer.varint(epoch);
  writer.string(version);
  if (ownership !== undefined) {
    for (const number of [ownership.epoch, ownership.number, ownership.writes]) writer.varint(number);
  }
  if (!isJson) writer.string(value.contentType);
  writer.raw(value.body);
  const flags = (expires ? EXPIRES : 0) | (isKept ? KEPT : 0) | (isUsed ? USED : 0);
  return states.indexOf(state as (typeof states)[number]) * STATE + flags;
}

/** The leading fields of a packed line. */
interface Head {
  readonly flags: number;
  readonly expiresAtMs: number;
  readonly epoch: number;
}

/** The remaining fields of a packed line. */
interface Written {
  readonly ownership: Ownership | undefined;
  readonly copy: Copy;
}

/** A lazily decoded view of a packed line, valid until the map next changes. A decoded copy stays valid. */
export class PackedLine implements SeenLine {
  readonly state: LineState;
  private readonly expires: boolean;
  private readonly changes: number;
  private reader: ByteReader | undefined;
  private knownHead: Head | undefined;
  private known: Written | undefined;

  constructor(private readonly at: PackedRef) {
    const tag = at.map.tagAt(at.place);
    this.state = states[(tag & (EXPIRES - STATE)) / STATE] ?? "S";
    this.expires = (tag & EXPIRES) !== 0;
    this.changes = at.map.changes;
  }

  get expiresAtMs(): number {
    return this.expires ? this.head.expiresAtMs : Number.POSITIVE_INFINITY;
  }

  get copy(): Copy {
    return this.written.copy;
  }

  get written(): Written {
    return (this.known ??= this.read());
  }

  /** The latest epoch in which the line is registered with the key's home. */
  get epoch(): number {
    return this.head.epoch + Math.floor(this.tag / EPOCH);
  }

  get isUsed(): boolean {
    return (this.tag & USED) !== 0;
  }

  get isKept(): boolean {
    return (this.tag & KEPT) !== 0;
  }

  /** Advances the line to `epoch`. @param isMoved the key has a new home, which has no copy */
  follow(epoch: number, isMoved: boolean): void {
    const flags = this.tag & (isMoved ? KEPT - 1 : EPOCH - 1);
    this.at.map.setTag(this.at.place, flags + (epoch - this.head.epoch) * EPOCH);
  }

  /** Sets the reference bit. */
  touch(): void {
    if (!this.isUsed) this.at.map.setTag(this.at.place, this.tag + USED);
  }

  private get tag(): number {
    return this.at.map.tagAt(this.at.place);
  }

  private get head(): Head {
    return (this.knownHead ??= this.readHead());
  }

  private readHead(): Head {
    const { map, place } = this.at;
    assert(map.changes === this.changes, "a packed line must be read before the map changes");
    const reader = (this.reader = map.readerAt(place));
    const flags = reader.u8();
    const expiresAtMs = this.expires ? reader.varint() : Number.POSITIVE_INFINITY;
    return { flags, expiresAtMs, epoch: reader.varint() };
  }

  private read(): Written {
    const { flags, expiresAtMs } = this.head;
    assert(this.at.map.changes === this.changes, "a packed line must be read before the map changes");
    const reader = this.reader as ByteReader;
    const version = reader.string();
    const owned = (flags & OWNED) !== 0 ? [reader.varint(), reader.varint(), reader.varint()] : [];
    const [epoch, number = 0, writes = 0] = owned;
    const ownership = epoch === undefined ? undefined : { epoch, number, writes, checked: 0, existed: false };
    const contentType = (flags & JSON_TYPE) === 0 ? reader.string() : JSON_CONTENT;
    const value = { body: reader.raw(reader.remaining).slice(), contentType };
    return { ownership, copy: { value, version, expiresAtMs } };
  }
}
