/** A `bun --preload` module that lowers limits, so nodes snapshot, compact and install snapshots within seconds. */
import { limits } from "../../../src/core/kernel/limits.ts";

const small = {
  snapshotEveryEntries: 400,
  snapshotEveryBytes: 256 * 1024,
  maxTrailingEntries: 50,
  maxHeldEntries: 300,
};

for (const [name, value] of Object.entries(small)) Reflect.set(limits, name, value);
