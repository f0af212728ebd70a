import type { HttpConnection } from "../../clients/http-connection.ts";
import { type QueueRoutes, WAIT_SECONDS } from "./http-pass.ts";
import { BODY } from "./pass.ts";

const QUEUE = "bench-sqs";
const QueueUrl = `http://127.0.0.1/000000000000/${QUEUE}`;

/** The benchmark uses no SDK, because signing and middleware would take more processor time than the nodes do. */
function call(connection: HttpConnection, action: string, body: string): Promise<string> {
  const headers = `Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS.${action}\r\n`;
  return connection.call("POST", "/", body, headers);
}

/** @throws if any entry fails, even when the status is 200 */
async function callBatch(connection: HttpConnection, action: string, body: string): Promise<void> {
  const reply = await call(connection, action, body);
  if (reply.includes('"Failed":[{')) throw new Error(`${action}: ${reply.slice(0, 300)}`);
}

export function createSqsQueue(connection: HttpConnection): Promise<unknown> {
  return call(connection, "CreateQueue", JSON.stringify({ QueueName: QUEUE }));
}

/** The same requests as `queueRoutes`, in the SQS protocol. */
export function sqsRoutes(batch: number, MessageBody: string = BODY): QueueRoutes {
  const Entries = Array.from({ length: batch }, (_, i) => ({ Id: `${i}`, MessageBody }));
  const sent = JSON.stringify(batch === 1 ? { QueueUrl, MessageBody } : { QueueUrl, Entries });
  return {
    batch,
    publish: (connection) =>
      batch === 1 ? call(connection, "SendMessage", sent) : callBatch(connection, "SendMessageBatch", sent),
    async receive(connection, max) {
      const order = JSON.stringify({ QueueUrl, MaxNumberOfMessages: max, WaitTimeSeconds: WAIT_SECONDS });
      const reply = await call(connection, "ReceiveMessage", order);
      const { Messages = [] } = JSON.parse(reply) as { Messages?: readonly { ReceiptHandle: string }[] };
      return Messages.map((message) => message.ReceiptHandle);
    },
    ack(connection, handles) {
      if (batch === 1)
        return call(connection, "DeleteMessage", JSON.stringify({ QueueUrl, ReceiptHandle: handles[0] }));
      const entries = handles.map((ReceiptHandle, i) => ({ Id: `${i}`, ReceiptHandle }));
      return callBatch(connection, "DeleteMessageBatch", JSON.stringify({ QueueUrl, Entries: entries }));
    },
  };
}
