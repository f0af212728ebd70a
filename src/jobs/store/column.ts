const SEGMENT_BITS = 10;
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1;

/** An array of numbers that reads as zero where it was not written. It grows by segments, so it never copies itself. */
export class Column {
  private readonly segments: (Int32Array | Float64Array)[] = [];

  constructor(private readonly Segment: new (length: number) => Int32Array | Float64Array) {}

  get(index: number): number {
    return this.segments[index >> SEGMENT_BITS]?.[index & SEGMENT_MASK] ?? 0;
  }

  set(index: number, value: number): void {
    const segment = (this.segments[index >> SEGMENT_BITS] ??= new this.Segment(SEGMENT_MASK + 1));
    segment[index & SEGMENT_MASK] = value;
  }
}
