/** What `store export` and `store import` share. */
import type { CallOptions } from "../../../library/client/caller.ts";
import type { CliContext } from "../../context.ts";
import { interruption } from "../../support/streams/pauses.ts";

/** How long a request is retried once a transfer has begun. This outlasts a failover. */
const RETRY_MS = 30_000;

/** Runs `transfer` with the options for its requests. @throws {CliError} `interrupted` after a stop signal */
export async function interruptibly<Result>(
  { signals }: CliContext,
  transfer: (options: CallOptions & { readonly signal: AbortSignal }) => Promise<Result>,
): Promise<Result> {
  const stop = new AbortController();
  const end = signals.subscribe(() => stop.abort());
  try {
    return await transfer({ signal: stop.signal, retryMs: RETRY_MS });
  } catch (error) {
    throw stop.signal.aborted ? interruption() : error;
  } finally {
    end();
  }
}
