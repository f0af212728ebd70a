/** A `bun --preload` module that lowers limits, so nodes snapshot, compact and install snapshots within seconds. */
import { changeLimits } from "../engine/change-limits.ts";

changeLimits({
  snapshotEveryEntries: 400,
  snapshotEveryBytes: 256 * 1024,
  maxTrailingEntries: 50,
  maxHeldEntries: 300,
  // The listeners of stores then meet gaps.
  maxStoreFeedBytes: 8 * 1024,
});
