import type { Router } from "../../../routes/http/router.ts";

export interface SqsMessage {
  readonly MessageId: string;
  readonly ReceiptHandle: string;
  readonly Body: string;
  readonly Attributes?: Record<string, string>;
  readonly MessageAttributes?: Record<string, object>;
  readonly MD5OfMessageAttributes?: string;
}

export interface SqsReply extends Record<string, unknown> {
  /** The type of an error, without its namespace. */
  readonly error: string | undefined;
  readonly message?: string;
  readonly Messages?: SqsMessage[];
  readonly Attributes?: Record<string, string>;
}

/** Posts a request to an application in this process. */
export async function postSqs(app: Router, headers: Record<string, string>, body: BodyInit): Promise<SqsReply> {
  const response = await app.request("/", { method: "POST", headers, body }, { addressOf: () => "127.0.0.7" });
  const reply = (await response.json()) as { __type?: string };
  return { ...reply, error: reply.__type?.split("#")[1] };
}
