/** Sets up the client library for this program's own requests: the commands and `--join`. */
import { Caller, type CallOptions } from "../../../../library/client/caller.ts";
import { systemClock } from "../../../../library/client/clock.ts";
import { httpTransport } from "../../../../library/client/http-transport.ts";
import type { Input, OperationName, Output } from "../../../../library/client/operations.ts";
import type { Transport } from "../../../../library/client/transport.ts";
import type { Credentials } from "./credentials.ts";
import { directFetch } from "./http-request.ts";

/** One node, and the credentials for it. */
export interface NodeTarget extends Credentials {
  readonly url: string;
  /** The member that should answer, if the node at `url` only relays. */
  readonly relayTo?: string | undefined;
}

/** Uses HTTP and not the WebSocket, because a single call needs no lasting connection, and only HTTP is relayed. */
export function nodeTransport({ token, ca, relayTo }: Omit<NodeTarget, "url">): Transport {
  return httpTransport({ clock: systemClock, token, fetch: (url, init) => directFetch(url, init, { ca, relayTo }) });
}

/** Runs an operation on the given node only. It tries once, unless `retryMs` is given. @throws {MufakatError} */
export async function callNode<Name extends OperationName>(
  node: NodeTarget,
  name: Name,
  input: Input<Name>,
  options: CallOptions,
): Promise<Output<Name>> {
  const caller = nodeCaller(node);
  try {
    return await caller.call(name, input, { retryMs: 0, ...options });
  } finally {
    await caller.close();
  }
}

/** A client that stays on the given node. */
export function nodeCaller(node: NodeTarget): Caller {
  return new Caller({
    urls: [node.url],
    transport: nodeTransport(node),
    clock: systemClock,
    discover: false,
    followLeaders: false,
  });
}
