import {
  AckPolicy,
  type JetStreamClient,
  type JsMsg,
  jetstream,
  jetstreamManager,
  RetentionPolicy,
  StorageType,
} from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { eventually } from "../../../test/support/eventually.ts";
import { Credits } from "../clients/credits.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Load } from "../rounds/workload.ts";
import { Cluster, fetchStatus, HOST, type System } from "../servers/cluster.ts";
import { BODY, QUEUE, repeatPasses } from "../workloads/messages/pass.ts";

const NODES = 3;
const CONSUMER = "workers";
/** The cap on unacked messages, above the workload's need. */
const MAX_UNACKED = 100_000;
const PREFETCHED = 100;

/**
 * JetStream as it is normally used: a file-backed work queue with three replicas, a connection per node, confirmed
 * `publish` and prefetching `consume`. Unlike the other contenders it does not wait for acks to be confirmed; `ackAck`
 * costs up to 40 % of its rate.
 *
 * @param syncsAlways by default, NATS confirms a message that is in a majority's page cache, and syncs every two minutes
 */
export function natsMessages(syncsAlways: boolean): Load {
  return async (stage, seconds) => {
    const cluster = await stage.once(`NATS, syncs always: ${syncsAlways}`, () => startNats(stage, syncsAlways));
    await using opened = new AsyncDisposableStack();
    const acked = new Credits();
    const callback = (message: JsMsg): void => {
      message.ack();
      acked.give();
    };
    const streams: JetStreamClient[] = [];
    for (const port of cluster.ports) {
      const connection = opened.adopt(await connect({ servers: `${HOST}:${port}` }), (open) => open.drain());
      const stream = jetstream(connection);
      const consumer = await stream.consumers.get(QUEUE, CONSUMER);
      const messages = await consumer.consume({ max_messages: PREFETCHED, callback });
      opened.defer(async () => void (await messages.close()));
      streams.push(stream);
    }
    const body = new TextEncoder().encode(BODY);
    return await repeatPasses(1, seconds, async (client) => {
      await streams[client % NODES]?.publish(QUEUE, body);
      await acked.take(1);
    });
  };
}

async function startNats(stage: Stage, syncsAlways: boolean): Promise<Cluster> {
  const system: System = {
    start: ({ name, directory, clientPort, peerPort, statusPort }, all) =>
      stage.spawn([
        "nats-server",
        ...(syncsAlways ? [`--config=${import.meta.dir}/nats-sync.conf`] : []),
        `--name=${name}`,
        `--addr=${HOST}`,
        `--port=${clientPort}`,
        `--http_port=${statusPort}`,
        "--cluster_name=bench",
        `--cluster=nats://${HOST}:${peerPort}`,
        `--routes=${all.map((member) => `nats://${HOST}:${member.peerPort}`).join(",")}`,
        "--jetstream",
        `--store_dir=${directory}`,
      ]),
    // This is the meta group's leader. Streams elect their own.
    async view({ name, statusPort }) {
      const page = await fetchStatus<{ meta_cluster?: { leader?: string } }>(statusPort, "/jsz");
      return { id: name, leader: page.meta_cluster?.leader };
    },
  };
  const cluster = await Cluster.start(stage, system, NODES);
  const { clientPort, statusPort } = await cluster.leader();
  const { config } = await fetchStatus<{ config?: { sync_always?: boolean } }>(statusPort, "/jsz");
  if (syncsAlways && config?.sync_always !== true) throw new Error("NATS did not apply `sync_interval: always`");
  await createQueue(clientPort);
  return cluster;
}

async function createQueue(port: number): Promise<void> {
  const connection = await connect({ servers: `${HOST}:${port}` });
  const { streams, consumers } = await jetstreamManager(connection);
  const stream = {
    name: QUEUE,
    subjects: [QUEUE],
    retention: RetentionPolicy.Workqueue,
    storage: StorageType.File,
    num_replicas: NODES,
  };
  // A new leader refuses three replicas until it has heard from all nodes.
  await eventually(() => streams.add(stream), { intervalMs: 200, what: "a stream of NATS" });
  await consumers.add(QUEUE, { durable_name: CONSUMER, ack_policy: AckPolicy.Explicit, max_ack_pending: MAX_UNACKED });
  await eventually(async () => (await consumers.info(QUEUE, CONSUMER)).cluster?.leader, {
    what: "a leader of the consumer",
  });
  await connection.close();
}
