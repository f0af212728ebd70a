import type { Logger } from "../../../../core/kernel/logger.ts";

const CHECK_MS = 1_000;

/**
 * Warns once if the cluster's numbers are large although this node has `--numbers-from 1`. A node learns that only by
 * applying its log, so it cannot say so at startup.
 *
 * @returns a function that stops it
 */
export function warnOfLargeNumbers(control: { readonly generation: number }, log: Logger): () => void {
  const timer = setInterval(() => {
    if (control.generation === 0) return;
    clearInterval(timer);
    log.warn(
      {},
      "--numbers-from 1 has no effect, and fencing tokens need 64 bits: this cluster was restored, or an initial member lacked the setting",
    );
  }, CHECK_MS);
  return () => clearInterval(timer);
}
