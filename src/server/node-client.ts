/** Sets up the client library for this program's own requests: the commands and `--join`. */
import { Caller, type CallOptions } from "../client/caller.ts";
import { systemClock } from "../client/clock.ts";
import { httpTransport } from "../client/http-transport.ts";
import type { Input, OperationName, Output } from "../client/operations.ts";
import type { Transport } from "../client/transport.ts";
import { directFetch } from "./http-request.ts";

/** HTTP, because nodes of earlier releases have no other transport. */
export const nodeTransport: Transport = httpTransport({ clock: systemClock, fetch: directFetch });

/** Runs an operation on the given node only. It tries once, unless `retryMs` is given. @throws {MufakatError} */
export async function callNode<Name extends OperationName>(
  url: string,
  name: Name,
  input: Input<Name>,
  options: CallOptions,
): Promise<Output<Name>> {
  const caller = nodeCaller(url);
  try {
    return await caller.call(name, input, { retryMs: 0, ...options });
  } finally {
    await caller.close();
  }
}

/** A client that stays on the given node. */
export function nodeCaller(url: string): Caller {
  return new Caller({
    urls: [url],
    transport: nodeTransport,
    clock: systemClock,
    discover: false,
    followLeaders: false,
  });
}
