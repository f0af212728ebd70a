import { Prng } from "../../../../src/kernel/prng.ts";

/** Draws from 0…count−1, the nth number with a probability proportional to 1 / n^skew (Gray et al., SIGMOD 1994). */
export class Zipf {
  private readonly shares: Float64Array;
  private readonly random: Prng;

  constructor(count: number, seed: number, skew = 0.99) {
    this.random = new Prng(seed);
    this.shares = new Float64Array(count);
    let sum = 0;
    for (let i = 0; i < count; i++) this.shares[i] = sum += 1 / (i + 1) ** skew;
    for (let i = 0; i < count; i++) this.shares[i] = (this.shares[i] ?? 0) / sum;
  }

  next(): number {
    const wanted = this.random.next();
    let [low, high] = [0, this.shares.length - 1];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.shares[middle] ?? 1) < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Uniform in [0, 1). */
  chance(): number {
    return this.random.next();
  }
}
