import { jsonBodyOfSize } from "../../clients/body.ts";
import { type Rate, repeat } from "../../clients/closed-loop.ts";

export const QUEUE = "bench";
/** The number of clients, each with one batch in flight. */
export const OUTSTANDING = 64;
export const BODY = jsonBodyOfSize(100);
export const DATA: unknown = JSON.parse(BODY);

/**
 * A pass publishes a batch and waits for the confirmation, then receives and acks as many messages. The queue stays
 * short, a receive always has messages to get, and a lost message fails the run.
 *
 * @returns the rate of messages, and the latency of whole passes
 */
export async function repeatPasses(
  batch: number,
  seconds: number,
  pass: (client: number) => Promise<void>,
): Promise<Rate> {
  return inMessages(await repeat(OUTSTANDING, seconds, pass), batch);
}

export function inMessages(passes: Rate, batch: number): Rate {
  return { ...passes, value: passes.value * batch, operations: passes.operations * batch };
}
