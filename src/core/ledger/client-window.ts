import type { ByteReader, ByteWriter } from "../kernel/bytes.ts";
import { DIGEST_BYTES } from "../kernel/digest.ts";

/** An executed request, kept for deduplication. */
export interface Remembered {
  readonly timestamp: number;
  readonly sequence: number;
  /** The request's Merkle leaf, which covers its client, timestamp and operation. */
  readonly leaf: Uint8Array;
}

/**
 * A client's most recently executed timestamps. Requests can be reordered, so keeping only the highest timestamp would
 * reject requests that were merely overtaken (rule P8).
 */
export class ClientWindow {
  /** Timestamps up to this one are stale. Never decreases. */
  floor = 0;
  /** Sorted by timestamp; all are above the floor. */
  private readonly executed: Remembered[] = [];

  get size(): number {
    return this.executed.length;
  }

  /** Sorted by timestamp. */
  get remembered(): readonly Remembered[] {
    return this.executed;
  }

  find(timestamp: number): Remembered | undefined {
    const found = this.executed[this.placeOf(timestamp)];
    return found?.timestamp === timestamp ? found : undefined;
  }

  isStale(timestamp: number): boolean {
    return timestamp <= this.floor;
  }

  /**
   * Adds a request whose timestamp is new and above `floor`. Drops the oldest request if there are more than `most`.
   */
  add(remembered: Remembered, most: number): void {
    this.executed.splice(this.placeOf(remembered.timestamp), 0, remembered);
    if (this.executed.length > most) this.floor = this.executed.shift()?.timestamp ?? this.floor;
  }

  /** Makes this timestamp and all earlier ones stale. @returns the number of requests dropped */
  forget(timestamp: number): number {
    if (timestamp <= this.floor) return 0;
    this.floor = timestamp;
    return this.executed.splice(0, this.placeOf(timestamp + 1)).length;
  }

  write(writer: ByteWriter): void {
    writer.varint(this.floor);
    writer.varint(this.executed.length);
    for (const { timestamp, sequence, leaf } of this.executed) {
      writer.varint(timestamp);
      writer.varint(sequence);
      writer.raw(leaf);
    }
  }

  static read(reader: ByteReader): ClientWindow {
    const window = new ClientWindow();
    window.floor = reader.varint();
    for (let left = reader.varint(); left > 0; left--) {
      const place = { timestamp: reader.varint(), sequence: reader.varint() };
      window.executed.push({ ...place, leaf: new Uint8Array(reader.raw(DIGEST_BYTES)) });
    }
    return window;
  }

  /** The timestamp's index or insertion point in `executed`. It is almost always the end of the list. */
  private placeOf(timestamp: number): number {
    let low = 0;
    let high = this.executed.length;
    if ((this.executed[high - 1]?.timestamp ?? 0) < timestamp) return high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.executed[middle]?.timestamp ?? 0) < timestamp) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
