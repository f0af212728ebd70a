/**
 * A node that cannot sign passes a submit on to a validator that can, as a proxy would. That validator checks the
 * client's token itself and vouches for the request, so forwarding adds no trust between nodes.
 */
import { Agent } from "node:http";
import { Agent as SecureAgent } from "node:https";
import type { z } from "zod";
import { ApiError, type ErrorBody, throwIfRefused } from "../../../../api/errors.ts";
import { toJsonText } from "../../../../api/json-text.ts";
import type { submitEntry } from "../../../../api/ledger/operations.ts";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { checkFeature } from "../../../admission.ts";
import type { MemberStatus } from "../../plumbing/groups/control-group.ts";
import { type DialMember, type HttpAnswer, httpRequest } from "../../plumbing/outgoing/http-request.ts";
import { callMember, type MemberError } from "../../plumbing/groups/member-requests.ts";

type Submitted = z.input<typeof submitEntry.output>;

/** The timeout of a forwarded submit. It exceeds the validator's own timeout, so that its answer arrives first. */
const FORWARD_MS = 21_000;

export class SubmitForwarder {
  private readonly agents = { plain: new Agent({ keepAlive: true }), secure: new SecureAgent({ keepAlive: true }) };
  private pending = 0;

  constructor(private readonly dial: DialMember) {}

  /** @throws {ApiError} */
  async submit(
    { nodeId, address }: MemberStatus,
    { operation, ...fields }: z.output<typeof submitEntry.input>,
    token: string | undefined,
  ): Promise<Submitted> {
    throwIfRefused(checkFeature("maxLedgerRequests", this.pending));
    const given = Object.entries(fields).filter(([, value]) => value !== undefined);
    const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
    const body = operation.bytes.slice();
    const post = (url: string, ca: string | undefined): Promise<HttpAnswer> => {
      const agent = url.startsWith("https:") ? this.agents.secure : this.agents.plain;
      return httpRequest("POST", `${url}/pbft/request?${query.toString()}`, {
        timeoutMs: FORWARD_MS,
        body,
        token,
        ca,
        agent,
      });
    };
    this.pending++;
    const answer = await callMember(this.dial, { nodeId, url: `http://${address}` }, post)
      .catch((error: MemberError) => Promise.reject(toForwardingError(error)))
      .finally(() => this.pending--);
    return parseSubmitReply(nodeId, answer);
  }
}

/**
 * Only a refused connection or a rejected TLS certificate proves that the request was not sent. After any other error
 * the outcome is unknown.
 */
function toForwardingError({ message: what, cause }: MemberError): ApiError {
  const code = errorCode(cause) ?? "";
  const message = `This node cannot sign, and tried to pass the request on: ${what}`;
  if (code === "ECONNREFUSED") return new ApiError("no_quorum", { message });
  return new ApiError(/CERT|^UNABLE_TO_/.test(code) ? "cannot_sign" : "outcome_unknown", { message });
}

function parseSubmitReply(nodeId: string, { status, body }: HttpAnswer): Submitted {
  const { error, result, ...rest } = (body ?? {}) as Partial<ErrorBody> & Submitted;
  if (status === 200 && result !== undefined) {
    return { ...rest, result: toJsonText(result) };
  }
  if (error === undefined)
    throw new ApiError("outcome_unknown", { message: `${nodeId} answered ${status} to the request.` });
  const { code, ...told } = error;
  throw new ApiError(code, told);
}
