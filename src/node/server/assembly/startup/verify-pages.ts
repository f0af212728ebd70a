import type { Checkpoints } from "../../../../core/wal/checkpoints.ts";
import { DatabaseDamagedError, LogDamageError } from "../../../../core/wal/errors.ts";

/**
 * The length of one slice of verification. With the pauses between slices, it takes a tenth of the event loop's time.
 */
const WORK_MS = 2;
const REST_MS = 18;

/**
 * Verifies in the background the checkpoint pages that the start has skipped, while the node serves.
 *
 * @param isReplaying the verification waits while this is true, so that the node becomes ready sooner
 * @param fail stops the node. Its next start verifies the whole damaged database, and uses only its intact checkpoints
 * @returns a function that ends the verification
 */
export function verifyPages(
  checkpoints: Checkpoints,
  isReplaying: () => boolean,
  fail: (error: Error) => void,
): () => void {
  const steps = checkpoints.verifyRest();
  const proceed = (): void => {
    try {
      for (const untilMs = performance.now() + (isReplaying() ? 0 : WORK_MS); performance.now() < untilMs;) {
        if (steps.next().done === true) return;
      }
      timer = setTimeout(proceed, REST_MS);
    } catch (error) {
      if (!(error instanceof DatabaseDamagedError)) return fail(error as Error);
      const advice = "start the node again, and it repairs itself if the cluster has other nodes";
      fail(new LogDamageError(`A shard's checkpoint is damaged (${error.message})`, advice));
    }
  };
  let timer = setTimeout(proceed, REST_MS);
  return () => clearTimeout(timer);
}
