import { eventually } from "./eventually.ts";

/** The statuses of a temporary refusal and of an unknown outcome, as during an election or while a node catches up. */
const TEMPORARY_STATUSES: readonly number[] = [503, 504];

/**
 * Repeats a request until it has a final answer, as the manual tells callers to. It also retries after a lost
 * connection. The request must be safe to repeat.
 */
export function answered<Reply extends { readonly status: number; readonly body: unknown }>(
  request: () => Promise<Reply>,
  passing = TEMPORARY_STATUSES,
): Promise<Reply> {
  let last: Reply | undefined;
  const finalReply = async () => !passing.includes((last = await request()).status) && last;
  const what = (): string => `an answer to ${request.toString()}: ${JSON.stringify(last?.body)}`;
  return eventually(finalReply, { deadlineMs: 60_000, intervalMs: 100, what });
}
