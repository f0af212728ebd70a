import { Prng } from "../../../src/core/kernel/prng.ts";

const SKEW = 0.99;

/** Draws from 0…count−1, the nth number with a probability proportional to 1 / n^skew (Gray et al., SIGMOD 1994). */
export function drawZipf(count: number, draws: number, seed: number): Uint16Array {
  const random = new Prng(seed);
  let sum = 0;
  const sums = Float64Array.from({ length: count }, (_, i) => (sum += 1 / (i + 1) ** SKEW));
  return new Uint16Array(draws).map(() => {
    const wanted = random.next() * sum;
    let low = 0;
    let high = count - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sums[middle] ?? sum) < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  });
}
