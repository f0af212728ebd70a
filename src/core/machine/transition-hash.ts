/**
 * A running hash of every state change, in order (rule R8). Replicas that made the same changes have the same hash.
 *
 * Its state is two 32-bit words, the *lanes*. Each call of `note` is a bijection on each lane, so once two replicas
 * differ, identical later changes never make their hashes equal again. It does not allocate, and it is not
 * cryptographic.
 */
export class TransitionHash<Change extends number> {
  /** How often `note` was called on this object. It is not part of the replicated state. */
  count = 0;
  private low = 0x2545f491;
  private high = 0x9e3779b9 | 0;

  /**
   * @param change the code of the kind of change
   * @param a, b, c integers in −2³¹…2⁵³−1
   */
  note(change: Change, a = 0, b = 0, c = 0): void {
    this.count++;
    let { low, high } = this;
    low = Math.imul(low ^ a, 0x9e3779b1);
    high = Math.imul(high ^ (a + change), 0x5f356495);
    low = Math.imul(low ^ (low >>> 15) ^ b, 0x85ebca77);
    high = Math.imul(high ^ (high >>> 15) ^ b, 0xc2b2ae3d);
    low = Math.imul(low ^ (low >>> 13) ^ (c + change), 0x27d4eb2f);
    high = Math.imul(high ^ (high >>> 13) ^ c, 0x165667b1);
    // Mix in the high halves only if needed. Few values exceed 32 bits: ingress ids, and lease times after three weeks.
    if ((a | 0) !== a || (b | 0) !== b || (c | 0) !== c) {
      low = Math.imul(low ^ highHalf(a) ^ Math.imul(highHalf(b), 0x9e3779b1), 0x85ebca77);
      high = Math.imul(high ^ highHalf(b) ^ Math.imul(highHalf(c), 0xc2b2ae3d), 0x9e3779b1);
      low = Math.imul(low ^ (low >>> 15) ^ highHalf(c), 0xc2b2ae3d);
      high = Math.imul(high ^ (high >>> 15) ^ highHalf(a), 0x27d4eb2f);
    }
    this.low = low ^ (low >>> 16);
    this.high = high ^ (high >>> 16);
  }

  /** The complete internal state, as integers in 0…2³²−1. */
  get lanes(): readonly [low: number, high: number] {
    return [this.low >>> 0, this.high >>> 0];
  }

  /** Continues from saved {@link lanes}. */
  resume([low, high]: readonly [low: number, high: number]): void {
    this.low = low | 0;
    this.high = high | 0;
  }

  /** An integer in 0…2⁵³−1. */
  get hash(): number {
    let low = Math.imul(this.low ^ (this.high >>> 13), 0x85ebca6b);
    low ^= low >>> 15;
    const high = Math.imul(this.high ^ (low >>> 16), 0xc2b2ae35);
    return ((high ^ (high >>> 14)) & 0x1f_ffff) * 0x1_0000_0000 + (low >>> 0);
  }
}

function highHalf(value: number): number {
  return Math.floor(value / 0x1_0000_0000) | 0;
}
