import {
  AckPolicy,
  DiscardPolicy,
  jetstreamManager,
  RetentionPolicy,
  StorageType,
  type StreamConfig,
} from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { eventually } from "../../../test/support/eventually.ts";
import type { Stage } from "../rounds/stage.ts";
import { Cluster, fetchStatus, type System } from "../servers/cluster.ts";
import { HOST } from "../servers/loopback.ts";

const NODES = 3;
/** The cap on unacked messages, above the workload's need. */
const MAX_UNACKED = 100_000;
const STREAM_BYTES = 64 * 2 ** 20;

/**
 * Creates a file-backed work queue with three replicas, and a consumer of the same name. Resolves with the ports of their
 * leaders, so that clients reach them directly, as those of mufakat do.
 *
 * @param syncsAlways by default, NATS confirms a message that is in a majority's page cache, and syncs every two minutes
 */
export async function natsPorts(stage: Stage, syncsAlways: boolean, queue: string): Promise<number[]> {
  const cluster = await natsCluster(stage, syncsAlways);
  return stage.once(`NATS, ${syncsAlways}, ${queue}`, () =>
    createStream(cluster, queue, { retention: RetentionPolicy.Workqueue, allow_atomic: true }),
  );
}

/** Creates a synced stream with three replicas and the size of a topic, and resolves with its leader's port. */
export async function natsStreamPorts(stage: Stage, name: string): Promise<number[]> {
  const cluster = await natsCluster(stage, true);
  return stage.once(`NATS, the stream ${name}`, () => createStream(cluster, name, { max_bytes: STREAM_BYTES }));
}

/** Creates a synced KV bucket with three replicas, as nats.go's `CreateKeyValue` does, and resolves with its leader's port. */
export async function natsBucketPorts(stage: Stage, bucket: string): Promise<number[]> {
  const cluster = await natsCluster(stage, true);
  const settings = {
    subjects: [`$KV.${bucket}.>`],
    max_msgs_per_subject: 1,
    discard: DiscardPolicy.New,
    allow_rollup_hdrs: true,
    deny_delete: true,
    allow_direct: true,
  };
  return stage.once(`NATS, the bucket ${bucket}`, () => createStream(cluster, `KV_${bucket}`, settings));
}

function natsCluster(stage: Stage, syncsAlways: boolean): Promise<Cluster> {
  return stage.once(`NATS, syncs always: ${syncsAlways}`, () => startNats(stage, syncsAlways));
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
  const { statusPort } = await cluster.leader();
  const { config } = await fetchStatus<{ config?: { sync_always?: boolean } }>(statusPort, "/jsz");
  if (syncsAlways && config?.sync_always !== true) throw new Error("NATS did not apply `sync_interval: always`");
  return cluster;
}

async function createStream(
  { members, ports }: Cluster,
  queue: string,
  settings: Partial<StreamConfig>,
): Promise<number[]> {
  const connection = await connect({ servers: `${HOST}:${ports[0]}` });
  const { streams, consumers } = await jetstreamManager(connection);
  const stream = {
    name: queue,
    subjects: [queue],
    ...settings,
    storage: StorageType.File,
    num_replicas: NODES,
  };
  // A new leader refuses three replicas until it has heard from all nodes.
  await eventually(() => streams.add(stream), { intervalMs: 200, what: "a stream of NATS" });
  const leaderPort = (read: () => Promise<{ cluster?: { leader?: string } }>): Promise<number> => {
    const find = async (): Promise<number | undefined> => {
      const leader = (await read()).cluster?.leader;
      return members.find(({ name }) => name === leader)?.clientPort;
    };
    return eventually(find, { what: "a leader in NATS" });
  };
  const leaders = [await leaderPort(() => streams.info(queue))];
  if (settings.retention === RetentionPolicy.Workqueue) {
    await consumers.add(queue, { durable_name: queue, ack_policy: AckPolicy.Explicit, max_ack_pending: MAX_UNACKED });
    leaders.push(await leaderPort(() => consumers.info(queue, queue)));
  }
  await connection.close();
  return leaders;
}
