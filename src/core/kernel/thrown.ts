/** Reads the value of a `catch`, which need not be an `Error`. */

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}

export function messageOf(error: unknown): string {
  // Under Jest, the errors of Node's own modules are not instances of this realm's `Error`.
  const { message } = Object(error) as Partial<Error>;
  return typeof message === "string" ? message : String(error);
}

/** The operating system's error code, such as `ENOENT`. */
export function errorCode(error: unknown): string | undefined {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : undefined;
}

/** For `catch`: turns the error `not_found` into undefined, and rethrows any other. */
export function unlessGone(error: unknown): undefined {
  if (errorCode(error) === "not_found") return undefined;
  throw error;
}
