/** Work that can pause between steps to let other work on the thread run. A step may yield a `Pause` to wait for. */
export type Steps<Result, Pause = undefined> = Generator<Pause, Result>;

/** Runs all steps without pausing. */
export function runAtOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
