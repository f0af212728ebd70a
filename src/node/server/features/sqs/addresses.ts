/** The URLs and ARNs of queues. They echo the host and the region that the client has used. */
import { ACCOUNT } from "../../../../api/sqs/fields.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { RunContext } from "../../plumbing/handlers/handler.ts";

const REGION = /Credential=[^/]*\/\d{8}\/([a-z\d-]{1,32})\//;

/** @param publicUrl replaces the scheme and the host of the request */
export function urlOf(queue: string, { request }: RunContext, publicUrl: string | undefined): string {
  assert(request !== undefined, "SQS is served only over HTTP");
  return `${publicUrl ?? request.url.split("/", 3).join("/")}/${ACCOUNT}/${queue}`;
}

export function arnOf(queue: string, { request }: RunContext): string {
  const region = REGION.exec(request?.headers.get("authorization") ?? "")?.[1] ?? "us-east-1";
  return `arn:aws:sqs:${region}:${ACCOUNT}:${queue}`;
}
