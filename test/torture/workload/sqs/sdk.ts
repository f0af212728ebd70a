import { SQS, SQSServiceException } from "@aws-sdk/client-sqs";
import { currentProcess } from "../../../support/simulated/world.ts";
import type { OtherReply, TortureClient } from "../../client.ts";
import type { Fields, ItemOperationName, OperationRecord, SqsOperationName } from "../../history.ts";

process.env["AWS_EC2_METADATA_DISABLED"] = "true";

type Call = (sdk: SQS, QueueUrl: string, options: { abortSignal: AbortSignal }) => Promise<Fields>;

/** The SDK clients, by the address of their node. */
const sdks = new Map<string, SQS>();

/** Makes one request to one node through the AWS SDK, and records it. */
export function callSqs(
  client: TortureClient,
  name: SqsOperationName | ItemOperationName,
  input: Fields,
  call: Call,
): Promise<OperationRecord> {
  return client.sendOther(name, input, async (endpoint, abortSignal): Promise<OtherReply> => {
    const url = `${endpoint}/000000000000/${String(input["queue"])}`;
    try {
      return { outcome: "ok", output: await call(sdkFor(endpoint), url, { abortSignal }) };
    } catch (error) {
      if (!(error instanceof SQSServiceException)) throw error;
      return { outcome: (error.$metadata.httpStatusCode ?? 500) < 500 ? "error" : "unknown", code: error.name };
    }
  });
}

function sdkFor(endpoint: string): SQS {
  const credentials = { accessKeyId: "dummy", secretAccessKey: "dummy" };
  // A retry within the SDK would hide an attempt from the history.
  const options = { endpoint, region: "us-east-1", credentials, maxAttempts: 1 };
  const sdk = sdks.get(endpoint) ?? new SQS({ ...options, ...(currentProcess() && { requestHandler: overFetch }) });
  sdks.set(endpoint, sdk);
  return sdk;
}

interface SdkRequest {
  readonly method: string;
  readonly body: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly headers: Record<string, string>;
}

/** The SDK's own handler opens real sockets, which a simulated run does not have. */
const overFetch = {
  async handle({ hostname, port, path, method, headers, body }: SdkRequest, options?: { abortSignal?: AbortSignal }) {
    const reply = await fetch(`http://${hostname}:${port}${path}`, {
      method,
      headers,
      body,
      signal: options?.abortSignal ?? null,
    });
    return { response: { statusCode: reply.status, headers: reply.headers.toJSON(), body: await reply.bytes() } };
  },
};
