// Arrays of numbers that grow by segments, so that they never copy themselves. Integers and floats have separate
// classes, because a shared class would have polymorphic accesses and be several times slower.

const SEGMENT_BITS = 10;
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1;

/** A growable array of 32-bit integers. An index that was never written reads as zero. */
export class IntColumn {
  /** For each segment, whether a frozen copy shares it, so that a write must copy it first. */
  private readonly isShared: boolean[] = [];

  constructor(private readonly segments: Int32Array[] = []) {}

  get(index: number): number {
    if (index >> SEGMENT_BITS >= this.segments.length) return 0;
    return (this.segments[index >> SEGMENT_BITS] as Int32Array)[index & SEGMENT_MASK] as number;
  }

  set(index: number, value: number): void {
    const { segments, isShared } = this;
    const number = index >> SEGMENT_BITS;
    while (number >= segments.length) {
      segments.push(new Int32Array(SEGMENT_MASK + 1));
      isShared.push(false);
    }
    if (isShared[number] === true) {
      segments[number] = (segments[number] as Int32Array).slice();
      isShared[number] = false;
    }
    (segments[number] as Int32Array)[index & SEGMENT_MASK] = value;
  }

  /** Returns a copy-on-write snapshot of the column. No segment is copied until it is written. */
  freeze(): Pick<IntColumn, "get"> {
    this.isShared.fill(true);
    return new IntColumn(this.segments.slice());
  }
}

export class FloatColumn {
  private readonly isShared: boolean[] = [];

  constructor(private readonly segments: Float64Array[] = []) {}

  /** The index must have been written. */
  get(index: number): number {
    return (this.segments[index >> SEGMENT_BITS] as Float64Array)[index & SEGMENT_MASK] as number;
  }

  set(index: number, value: number): void {
    const { segments, isShared } = this;
    const number = index >> SEGMENT_BITS;
    while (number >= segments.length) {
      segments.push(new Float64Array(SEGMENT_MASK + 1));
      isShared.push(false);
    }
    if (isShared[number] === true) {
      segments[number] = (segments[number] as Float64Array).slice();
      isShared[number] = false;
    }
    (segments[number] as Float64Array)[index & SEGMENT_MASK] = value;
  }

  freeze(): Pick<FloatColumn, "get"> {
    this.isShared.fill(true);
    return new FloatColumn(this.segments.slice());
  }
}
