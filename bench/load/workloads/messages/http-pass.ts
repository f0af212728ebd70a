import type { HttpConnection } from "../../clients/http-connection.ts";
import { BODY, QUEUE } from "./pass.ts";

/** How long a receive waits for its first message. */
export const WAIT_SECONDS = 5;
/** After this many consecutive empty receives, the remaining messages count as lost. */
const MAX_EMPTY = 4;

/** The requests of a pass, through either the single-message or the batch routes. */
export interface QueueRoutes {
  readonly batch: number;
  publish(connection: HttpConnection): Promise<unknown>;
  /** Resolves with the ack tokens. */
  receive(connection: HttpConnection, max: number): Promise<string[]>;
  ack(connection: HttpConnection, tokens: readonly string[]): Promise<unknown>;
}

export function queueRoutes(batch: number, body: string = BODY): QueueRoutes {
  if (batch === 1) {
    return {
      batch,
      publish: (connection) => connection.call("POST", `/queue/${QUEUE}?echo=0`, body),
      async receive(connection) {
        const reply = await connection.call("GET", `/queue/${QUEUE}?wait=${WAIT_SECONDS}`);
        const { ack_token: token } = JSON.parse(reply) as { ack_token?: string };
        return token === undefined ? [] : [token];
      },
      ack: (connection, [token]) => ack(connection, { ack_token: token }),
    };
  }
  const published = `{"messages":[${Array.from({ length: batch }, () => `{"data":${body}}`).join(",")}]}`;
  return {
    batch,
    publish: (connection) => connection.call("POST", `/queue/${QUEUE}/batch`, published),
    async receive(connection, max) {
      const order = JSON.stringify({ max, wait: WAIT_SECONDS });
      const reply = await connection.call("POST", `/queue/${QUEUE}/receive`, order);
      const { messages } = JSON.parse(reply) as { messages: readonly { ack_token: string }[] };
      return messages.map((message) => message.ack_token);
    },
    ack: (connection, tokens) => ack(connection, { ack_tokens: tokens }),
  };
}

export async function httpPass(connection: HttpConnection, routes: QueueRoutes): Promise<void> {
  await routes.publish(connection);
  await consumeBatch(connection, routes);
}

/** Receives and acks as many messages as one batch has. */
export async function consumeBatch(connection: HttpConnection, routes: QueueRoutes): Promise<void> {
  let empty = 0;
  for (let left = routes.batch; left > 0;) {
    const tokens = await routes.receive(connection, left);
    empty = tokens.length === 0 ? empty + 1 : 0;
    if (empty === MAX_EMPTY) throw new Error(`${left} confirmed messages were not delivered`);
    if (tokens.length > 0) await routes.ack(connection, tokens);
    left -= tokens.length;
  }
}

/** @throws if any token is not acknowledged, even when the status is 200 */
async function ack(connection: HttpConnection, body: object): Promise<void> {
  const reply = await connection.call("POST", "/queue/ack", JSON.stringify(body));
  const { status } = JSON.parse(reply) as { status?: string };
  if (status !== "acknowledged") throw new Error(`some acks failed: ${status}`);
}
