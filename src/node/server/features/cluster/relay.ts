/**
 * Relays a request to the member that its `Mufakat-Relay-To` header names, for an operator who can reach only this
 * node. That member checks the client's token itself. The header is not passed on, so a request cannot be relayed in a
 * loop.
 */
import { Agent } from "node:https";
import { ApiError, type ErrorBody, throwIfRefused } from "../../../../api/errors.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { readHostPort } from "../../../../api/text/addresses.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import { checkFeature } from "../../../admission.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Run } from "../../plumbing/handlers/handler.ts";
import { type DialMember, httpRequest, RELAY_HEADER } from "../../plumbing/outgoing/http-request.ts";
import type { ControlGroup } from "../../plumbing/groups/control-group.ts";
import { callMember, type MemberError } from "../../plumbing/groups/member-requests.ts";

/** The operations that may be relayed: those used by CLI commands whose result depends on which node answers. */
const RELAYED: ReadonlySet<string> = new Set([
  "cluster.status",
  "cache.statistics",
  "cache.loans",
  "ledger.status",
  "ledger.validators",
  "ledger.changeValidators",
  "ledger.entry",
  "ledger.entries",
  "ledger.batches",
  "ledger.evidence",
]);

/**
 * @param linkedIp the IP address of the peer connection to a host name. It is known seconds before DNS has a new pod's
 * address
 */
export function withRelay(
  run: Run,
  group: Pick<ControlGroup, "status">,
  dial: DialMember,
  linkedIp: (host: string) => string | undefined,
): Run {
  // A command sends several reads in a row, and a TLS handshake costs more than any of them.
  const agent = new Agent({ keepAlive: true });
  let pending = 0;
  return (operation, input, context) => {
    const request = RELAYED.has(operation.name) ? context.request : undefined;
    const nodeId = request?.headers.get(RELAY_HEADER);
    if (request === undefined || !nodeId || nodeId === group.status().nodeId) return run(operation, input, context);
    const relay = async (): Promise<unknown> => {
      const address = group.status().members.find((member) => member.nodeId === nodeId && member.connected)?.address;
      if (address === undefined) {
        throw new ApiError("not_ready", {
          message: "Mufakat-Relay-To names no member that is connected to this node.",
        });
      }
      // Subtract 1, because `pending` already includes this request.
      throwIfRefused(checkFeature("maxRelayedRequests", pending - 1));
      const { pathname, search } = new URL(request.url, "http://localhost");
      const method = operation.retry === "read" ? "GET" : "POST";
      const failure = method === "GET" ? "not_ready" : "outcome_unknown";
      const path = method === "GET" ? pathname + search : pathname;
      const content = method === "GET" ? undefined : new TextEncoder().encode(JSON.stringify(input));
      const timeoutMs = method === "GET" ? nodeLimits.maxRelayedReadMs : nodeLimits.maxRelayedChangeMs;
      const ip = linkedIp(readHostPort(address)?.host ?? "");
      const options = { timeoutMs, ip, token: context.requester?.token, body: content };
      const { status, body, text } = await callMember(dial, { nodeId, url: `http://${address}` }, (url, ca) => {
        const hasTls = url.startsWith("https:");
        // While a cluster migrates to TLS, `dial` falls back to the plain port. A token that arrived over TLS must not
        // be sent on in clear text.
        if (!hasTls && request.url.startsWith("https:")) throw withoutTls(nodeId);
        return httpRequest(method, url + path, { ...options, ca, ...(method === "GET" && hasTls && { agent }) });
      }).catch((error: unknown) => {
        const { cause } = error as MemberError;
        throw cause instanceof ApiError ? cause : new ApiError(failure, { message: messageOf(error) });
      });
      if (status === 200 && body !== undefined) {
        // Pass payloads on verbatim, because serializing the parsed reply again could change the text of a ledger
        // entry.
        const headers = { "Content-Type": "application/json", "Cache-Control": "no-store" };
        return operation.returnsPayload === true ? new Response(text, { headers }) : body;
      }
      const error = (body as Partial<ErrorBody> | undefined)?.error;
      if (error === undefined) throw new ApiError(failure, { message: `${nodeId} answered ${status}.` });
      const { code, ...told } = error;
      throw new ApiError(code, told);
    };
    pending++;
    // The cast is safe: the member has run the same operation, and the HTTP transport also accepts a `Response`.
    return relay().finally(() => pending--) as Promise<OperationOutput<typeof operation>>;
  };
}

function withoutTls(nodeId: string): ApiError {
  const message = `${nodeId} has no TLS port that answers, and a request that came over TLS is not relayed without it.`;
  return new ApiError("not_ready", { message });
}
