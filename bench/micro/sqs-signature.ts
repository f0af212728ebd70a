import { bench, run } from "mitata";
import { assert } from "../../src/core/kernel/assert.ts";
import { parseSignature, SignatureCheck, signatureFault } from "../../src/node/server/features/sqs/signature.ts";
import { signed, sqsHeaders } from "../../test/support/sqs/signer.ts";

/** Measures the check of a request with a body of 1 kB, and the headers that the AWS SDK for JavaScript signs. */

const nowMs = Date.now();
const keys = { accessKeyId: "MFK0123456789AB", secretAccessKey: "s".repeat(40) };
const text = "x".repeat(1_024);
const fields = {
  "amz-sdk-invocation-id": crypto.randomUUID(),
  "amz-sdk-request": "attempt=1; max=3",
  "content-length": `${text.length}`,
  "content-type": "application/x-amz-json-1.0",
  ...sqsHeaders("SendMessage", "127.0.0.1:8001", nowMs),
  "x-amz-user-agent": "aws-sdk-js/3.1193.0",
  "x-amzn-query-mode": "true",
};
const headers = new Headers(signed(fields, text, keys));
const request = { path: "/", headers, body: Buffer.from(text) };
const check = new SignatureCheck(keys.secretAccessKey);

bench("the signature check of an SQS request", () => {
  const signature = parseSignature(headers.get("authorization") ?? "");
  const isValid =
    signature && signatureFault(signature, headers, nowMs) === undefined && check.matches(signature, request);
  assert(isValid === true, "the signature is valid");
});

await run();
