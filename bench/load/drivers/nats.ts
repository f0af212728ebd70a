import { type JetStreamClient, jetstream } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { checkBody } from "../clients/body.ts";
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
export async function messages({ ports, clients, callers, queue, data }: MessageSetup): Promise<Run> {
  const open = async (port = 0): Promise<JetStreamClient> =>
    jetstream(await connect({ servers: `${HOST}:${port}`, noAsyncTraces: true }));
  const streamOf = await openClients(clients, () => open(ports[0]));
  const acked = new Credits();
  const consumer = await (await open(ports[1])).consumers.get(queue, queue);
  await consumer.consume({
    max_messages: PREFETCHED,
    callback(message) {
      checkBody(message.json(), data);
      message.ack();
      acked.give();
    },
  });
  return (seconds) =>
    loop(callers, seconds, async (caller) => {
      await streamOf(caller).publish(queue, JSON.stringify(data));
      await acked.take(1);
    });
}
