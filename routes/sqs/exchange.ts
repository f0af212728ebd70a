import type { ApiError } from "../../src/api/errors.ts";
import { sqsErrorResponse, sqsResponse } from "../../src/api/sqs/replies.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import type { TokenProof } from "../../src/node/server/plumbing/handlers/handler.ts";
import type { RawInput } from "../../src/node/server/plumbing/dispatch/validate.ts";
import type { SqsCredentials } from "../../src/node/server/features/sqs/credentials.ts";
import { type HttpEndpoint, HttpExchange } from "../http/exchange.ts";
import { bodyFields } from "../http/input.ts";
import type { Controls } from "../http/route.ts";

/** Translates one SQS request. Its `path` is the one that the client has signed. */
export class SqsExchange extends HttpExchange {
  readonly proof: TokenProof | undefined;
  private bytes: Promise<Uint8Array> | undefined;

  constructor(endpoint: HttpEndpoint, request: Request, path: string, controls: Controls, credentials: SqsCredentials) {
    super(endpoint, request, path, controls);
    const { headers } = request;
    this.token ??= credentials.sessionToken(headers);
    if (this.token !== undefined || endpoint.front.dispatcher.access === undefined) return;
    const declared = Number(headers.get("content-length") ?? Infinity);
    const maxBytes = declared <= limits.maxSqsRequestBytes ? declared : limits.maxSqsRequestBytes;
    this.proof = credentials.proof({ path, headers, maxBytes, body: () => this.body() });
  }

  override async read(): Promise<RawInput> {
    const bytes = await this.body();
    return bytes.length === 0 ? {} : bodyFields(bytes);
  }

  override succeed(output: unknown): Response {
    return sqsResponse(output);
  }

  override fail(error: ApiError): Response {
    // The client has left. Keep the status 504, which the dispatcher then counts as 499 and not as a server error.
    if (error.status === 504 && this.isAbandoned) return new Response(null, { status: 504 });
    return this.limitSockets(sqsErrorResponse(error));
  }

  override body(): Promise<Uint8Array> {
    const isUnverified = this.proof !== undefined;
    return (this.bytes ??= this.countedBody(limits.maxSqsRequestBytes, isUnverified));
  }
}
