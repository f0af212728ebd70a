/**
 * An incremental 53-bit hash: two multiply-and-xor lanes with a final avalanche. It does not resist deliberate
 * collisions.
 */
export class TextHash {
  private low = 0x2545f491;
  private high = 0x9e3779b9;

  reset(): this {
    this.low = 0x2545f491;
    this.high = 0x9e3779b9;
    return this;
  }

  /** Adds a string. Its length is hashed first, so that "ab","c" differs from "a","bc". */
  text(value: string): this {
    this.word(value.length);
    for (let i = 0; i < value.length; i++) this.word(value.charCodeAt(i));
    return this;
  }

  /** The hash of the input so far, as an integer in 0…2⁵³−1. */
  finish(): number {
    let low = Math.imul(this.low ^ (this.low >>> 16), 2246822507);
    low ^= Math.imul(this.high ^ (this.high >>> 13), 3266489909);
    let high = Math.imul(this.high ^ (this.high >>> 16), 2246822507);
    high ^= Math.imul(low ^ (low >>> 13), 3266489909);
    return (high & 0x1f_ffff) * 0x1_0000_0000 + (low >>> 0);
  }

  protected word(word: number): void {
    this.low = Math.imul(this.low ^ word, 2654435761);
    this.high = Math.imul(this.high ^ word, 1597334677);
    this.low ^= this.low >>> 15;
    this.high ^= this.high >>> 15;
  }
}

/**
 * Extends `TextHash` to integers and plain values. It is a separate class so that the client's bundle can leave it out.
 */
export class Hash extends TextHash {
  /** @param value an integer in 0…2⁵³−1 */
  integer(value: number): this {
    this.word(value | 0);
    this.word(Math.floor(value / 0x1_0000_0000) | 0);
    return this;
  }

  /** Hashes a tree of plain values, ignoring key order and undefined fields. */
  value(value: unknown): this {
    if (typeof value === "number") return this.text("n").integer(value);
    if (typeof value === "string") return this.text("s").text(value);
    if (Array.isArray(value)) {
      this.text("a").integer(value.length);
      for (const element of value) this.value(element);
      return this;
    }
    if (typeof value !== "object" || value === null) return this.text(String(value));
    this.text("o");
    for (const name of Object.keys(value).sort()) {
      const field = (value as Record<string, unknown>)[name];
      if (field !== undefined) this.text(name).value(field);
    }
    return this.text("e");
  }
}
