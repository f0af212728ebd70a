/**
 * Runs `cleanUp` once: when the returned function is called, or else at exit. An interrupted benchmark therefore leaves
 * no servers or files. `cleanUp` must be synchronous.
 */
export function onExit(cleanUp: () => void): () => void {
  const once = (): void => {
    process.off("exit", once);
    cleanUp();
  };
  process.on("exit", once);
  return once;
}
