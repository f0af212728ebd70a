import type { Job } from "./jobs.ts";

export interface Trace {
  readonly title: string;
  readonly text: string;
}

type Failures = Pick<Job, "state" | "reason" | "stack" | "attempts_made" | "options">;

/** A job that stalled, or whose worker sent no trace, has a reason that its last trace lacks. */
export function isReasonInTrace({ reason, stack = [] }: Failures): boolean {
  return reason !== undefined && stack.at(-1)?.includes(reason) === true;
}

/**
 * Names the attempt of each stack trace, the latest first. A job stores only a list of traces, from which old ones are
 * dropped, so this counts back from the last failed attempt. If attempts have left no trace, only a bound is known.
 */
export function tracesByAttempt(job: Failures): Trace[] {
  const { state, reason, stack = [], attempts_made: made } = job;
  const failed = state === "completed" ? made - 1 : made;
  const { stackTraceLimit } = JSON.parse(job.options.text) as { stackTraceLimit?: unknown };
  const isLatestOwn = isReasonInTrace(job);
  const isComplete = stack.length >= failed || (isLatestOwn && stack.length === stackTraceLimit);
  const latest = isComplete || isLatestOwn || reason === undefined ? failed : failed - 1;
  return stack.toReversed().map((text, back) => {
    const attempt = latest - back;
    if (attempt < 1) return { title: "Before the attempts were reset", text };
    const isKnown = isComplete || (isLatestOwn && back === 0) || attempt === stack.length - back;
    return { title: `Attempt ${attempt}${isKnown ? "" : " or earlier"}`, text };
  });
}
