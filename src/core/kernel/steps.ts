/**
 * Work that can pause between steps to let other work on the thread run. A step may yield a `Pause` to wait for.
 * A snapshot's decoder pauses when it needs the next block.
 */
export type Steps<Result = void, Pause = undefined> = Generator<Pause, Result>;

/** Runs all steps without pausing. */
export function runAtOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Wraps a result that is already known as `Steps` that never pause. */
// oxlint-disable-next-line require-yield -- there is nothing to pause for
export function* finished<Result>(result: Result): Steps<Result, never> {
  return result;
}
