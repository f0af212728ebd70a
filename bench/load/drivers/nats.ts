import { type JetStreamClient, jetstream } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { checkBody, type Order } from "../clients/body.ts";
import { loop } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { HOST } from "../servers/loopback.ts";
import { type MessageSetup, openClients, type Run } from "./setups.ts";

/** The default of the Go client. */
const PREFETCHED = 500;

/**
 * JetStream as it is normally used: a confirmed `publish` and a prefetching `consume`. Unlike the other contenders it does not
 * wait for acks to be confirmed, which favours it. The ports are those of the stream's leader and of the consumer's.
 */
export async function messages({ ports, clients, callers, queue, data, batch }: MessageSetup): Promise<Run> {
  const open = async (port = 0): Promise<JetStreamClient> =>
    jetstream(await connect({ servers: `${HOST}:${port}`, noAsyncTraces: true }));
  const streamOf = await openClients(clients, () => open(ports[0]));
  const acked = new Credits();
  const consumer = await (await open(ports[1])).consumers.get(queue, queue);
  await consumer.consume({
    max_messages: Math.max(PREFETCHED, callers * batch),
    callback(message) {
      checkBody(message.json(), data);
      message.ack();
      acked.give();
    },
  });
  return (seconds) =>
    loop(callers, seconds, async (caller) => {
      const stream = streamOf(caller);
      await (batch === 1 ? stream.publish(queue, JSON.stringify(data)) : publishBatch(stream, queue, data, batch));
      await acked.take(batch);
    });
}

/** An atomic batch was a third faster than asynchronous publishes, and than a fast-ingest batch. */
async function publishBatch(stream: JetStreamClient, subject: string, data: Order, size: number): Promise<void> {
  const batch = await stream.startBatch(subject, JSON.stringify(data));
  for (let added = 2; added < size; added++) batch.add(subject, JSON.stringify(data));
  await batch.commit(subject, JSON.stringify(data));
}
