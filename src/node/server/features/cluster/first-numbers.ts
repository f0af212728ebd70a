import type { Logger } from "../../../../core/kernel/logger.ts";

const CHECK_MS = 1_000;

/**
 * Warns once if the cluster's fencing tokens start high although this node has `--numbers-from 1`. A node learns that
 * only by applying its log, so it cannot warn at startup.
 *
 * @returns a function that stops the check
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
