import { createHmac, hash } from "node:crypto";

export interface KeyPair {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** The headers of an SQS request to `/`. A test can sign with them what no SDK would send. */
export function sqsHeaders(action: string, host: string, wallMs: number): Record<string, string> {
  const time = new Date(wallMs).toISOString().replaceAll(/[:-]|\.\d+/g, "");
  return { host, "x-amz-date": time, "x-amz-target": `AmazonSQS.${action}` };
}

/** Adds a Signature Version 4 over all `headers`, which must be in the order of their names. */
export function signed(
  headers: Readonly<Record<string, string>>,
  body: string,
  { accessKeyId, secretAccessKey }: KeyPair,
  service: string = "sqs",
): Record<string, string> {
  const time = headers["x-amz-date"] ?? "";
  const scope = `${time.slice(0, 8)}/eu-west-1/${service}/aws4_request`;
  const names = Object.keys(headers).join(";");
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
  const canonical = ["POST", "/", "", ...lines, "", names, hash("sha256", body)].join("\n");
  const text = ["AWS4-HMAC-SHA256", time, scope, hash("sha256", canonical)].join("\n");
  let key = Buffer.from(`AWS4${secretAccessKey}`);
  for (const part of [...scope.split("/"), text]) key = createHmac("sha256", key).update(part).digest();
  const authorization = `AWS4-HMAC-SHA256 Credential=${accessKeyId}/${scope}, SignedHeaders=${names}, Signature=${key.toString("hex")}`;
  return { ...headers, authorization };
}
