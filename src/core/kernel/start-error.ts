/** A startup failure. The message is one sentence that says what to change. The exit code is 78 (EX_CONFIG). */
export class StartError extends Error {
  override name = "StartError";
}

/**
 * A transient startup failure, such as a port in use, an address not yet assigned or a full disk. `serve` exits with
 * code 75 (EX_TEMPFAIL), so its supervisor restarts it.
 */
export class PassingStartError extends StartError {
  override name = "PassingStartError";
}
