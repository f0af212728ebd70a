/** Lowers the bounds that a node reaches only slowly, so that a short soak gets past its warm-up. */
import { changeLimits } from "../../support/engine/change-limits.ts";

changeLimits({
  idempotencyKeyKeepMs: 20_000,
  requestClientKeepMs: 20_000,
  maxBorrowerRestMs: 20_000,
  historyMs: 20_000,
  maxLogCacheBytes: 128 * 1024,
  maxRecentEntryReads: 64,
  snapshotEveryEntries: 2_000,
  snapshotEveryBytes: 4 * 1024 * 1024,
  maxTrailingEntries: 50,
  maxHeldSegments: 2,
});
