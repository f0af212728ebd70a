/** The fixed replies to AWS clients that post a form and expect XML. */
import { ACCOUNT } from "../../src/api/sqs/fields.ts";

const USE_JSON = `<?xml version="1.0"?>
<ErrorResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/"><Error><Type>Sender</Type>\
<Code>AWS.SimpleQueueService.UnsupportedOperation</Code>\
<Message>mufakat speaks only the JSON protocol of SQS: upgrade the AWS SDK to a release from 2024 or later.</Message>\
</Error></ErrorResponse>`;

const ASKS_IDENTITY = "Action=GetCallerIdentity&Version=2011-06-15";
const IDENTITY = `<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">\
<GetCallerIdentityResult><Arn>arn:aws:iam::${ACCOUNT}:root</Arn><UserId>${ACCOUNT}</UserId>\
<Account>${ACCOUNT}</Account></GetCallerIdentityResult></GetCallerIdentityResponse>`;

/**
 * Terraform's SQS module asks STS for the account, which is a constant here and so needs no credentials. The form's
 * length identifies that action, because a client without a token must not make the node wait for a body.
 */
export function answerForm({ headers }: Request): Response {
  const isForSts = headers.get("authorization")?.includes("/sts/aws4_request") === true;
  const asksIdentity = isForSts && Number(headers.get("content-length")) === ASKS_IDENTITY.length;
  const init = { status: asksIdentity ? 200 : 400, headers: { "Content-Type": "text/xml" } };
  return new Response(asksIdentity ? IDENTITY : USE_JSON, init);
}
