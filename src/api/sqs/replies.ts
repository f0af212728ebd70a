/** The HTTP replies of the SQS protocol. */
import { type ApiError, closesSocket } from "../errors.ts";
import { inSqsTerms } from "./errors.ts";

const NO_CREDENTIALS = "This request needs the credentials of a token: `mufakat token env` prints them.";

/**
 * Recognizes an SQS request by its header alone. The path does not matter, because some SDKs post to the queue's URL,
 * which another server may have issued.
 */
export function isSqsRequest(request: Request): boolean {
  return request.headers.has("x-amz-target");
}

export function sqsResponse(output: unknown): Response {
  return new Response(JSON.stringify(output), { headers: commonHeaders() });
}

export function sqsErrorResponse(error: ApiError): Response {
  const { type, status, code } = inSqsTerms(error);
  const message = error.details?.["reason"] === "missing" ? NO_CREDENTIALS : error.message;
  const headers = {
    ...commonHeaders(),
    "x-amzn-query-error": `${code};${status < 500 ? "Sender" : "Receiver"}`,
    ...(closesSocket(error) && { Connection: "close" }),
  };
  return new Response(JSON.stringify({ __type: `com.amazonaws.sqs#${type}`, message }), { status, headers });
}

function commonHeaders(): Record<string, string> {
  return { "Content-Type": "application/x-amz-json-1.0", "x-amzn-RequestId": crypto.randomUUID() };
}
