// Arrays of numbers that grow by segments, so that they never copy themselves.
// One class for both kinds of number would be several times slower, because its accesses are polymorphic.

const SEGMENT_BITS = 10;
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1;

/** It reads as zero where it was not written. */
export class IntColumn {
  private readonly segments: Int32Array[] = [];

  get(index: number): number {
    if (index >> SEGMENT_BITS >= this.segments.length) return 0;
    return (this.segments[index >> SEGMENT_BITS] as Int32Array)[index & SEGMENT_MASK] as number;
  }

  set(index: number, value: number): void {
    while (index >> SEGMENT_BITS >= this.segments.length) this.segments.push(new Int32Array(SEGMENT_MASK + 1));
    (this.segments[index >> SEGMENT_BITS] as Int32Array)[index & SEGMENT_MASK] = value;
  }
}

export class FloatColumn {
  private readonly segments: Float64Array[] = [];

  /** The index must have been written. */
  get(index: number): number {
    return (this.segments[index >> SEGMENT_BITS] as Float64Array)[index & SEGMENT_MASK] as number;
  }

  set(index: number, value: number): void {
    while (index >> SEGMENT_BITS >= this.segments.length) this.segments.push(new Float64Array(SEGMENT_MASK + 1));
    (this.segments[index >> SEGMENT_BITS] as Float64Array)[index & SEGMENT_MASK] = value;
  }
}
