import type { Random } from "../../engine/ports.ts";

/** `identity` is cryptographically random; `next` is only for jitter in timeouts and backoff. */
export const systemRandom: Random = {
  next: () => Math.random(),
  identity: () => {
    const [low = 0, high = 0] = crypto.getRandomValues(new Uint32Array(2));
    // 21 high bits and 32 low bits make 53. Zero means "none" and is never returned.
    return (high & 0x1fffff) * 0x1_0000_0000 + low || 1;
  },
};
