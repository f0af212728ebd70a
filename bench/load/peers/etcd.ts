import { eventually } from "../../../test/support/eventually.ts";
import { HttpConnection } from "../clients/http-connection.ts";
import type { ConnectLocks, LockClient } from "../clients/lock-client.ts";
import type { Stage } from "../rounds/stage.ts";
import { Cluster, fetchStatus, type System } from "../servers/cluster.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";

/** All keys share one long lease, so that a pair does not pay for creating one. */
const LEASE_TTL_SECONDS = 86_400;

export interface Etcd {
  readonly cluster: Cluster;
  readonly lease: string;
  /** Connects to the JSON gateway, so that one probe of the fail-over drives both etcd and mufakat. */
  readonly connect: ConnectLocks;
}

/** etcd with its defaults, including fsync, except for the given flags. */
export function etcdSystem(stage: Stage, flags: readonly string[] = []): System {
  return {
    start: ({ name, directory, clientPort, peerPort }, all) =>
      stage.spawn([
        "etcd",
        `--name=${name}`,
        `--data-dir=${directory}`,
        `--listen-client-urls=${loopbackUrl(clientPort)}`,
        `--advertise-client-urls=${loopbackUrl(clientPort)}`,
        `--listen-peer-urls=${loopbackUrl(peerPort)}`,
        `--initial-advertise-peer-urls=${loopbackUrl(peerPort)}`,
        `--initial-cluster=${all.map((member) => `${member.name}=${loopbackUrl(member.peerPort)}`).join(",")}`,
        "--logger=zap",
        ...flags,
      ]),
    async view({ clientPort }) {
      type Status = { header: { member_id: string }; leader?: string };
      const status = await fetchStatus<Status>(clientPort, "/v3/maintenance/status", { method: "POST", body: "{}" });
      return { id: status.header.member_id, leader: status.leader };
    },
  };
}

/** Three nodes that the stage's workloads share. */
export function sharedEtcd(stage: Stage, flags: readonly string[] = []): Promise<Etcd> {
  return stage.once(`etcd ${flags.join(" ")}`, async () => {
    const cluster = await Cluster.start(stage, etcdSystem(stage, flags), 3);
    const grant = { method: "POST", body: JSON.stringify({ TTL: LEASE_TTL_SECONDS }) };
    const granted = (): Promise<{ ID: string }> => fetchStatus(cluster.ports[0] ?? 0, "/v3/lease/grant", grant);
    const { ID: lease } = await eventually(granted, { what: "a lease of etcd" });
    return { cluster, lease, connect: (port) => connectGateway(port, lease) };
  });
}

/** A minimal lock: creates the key if it is absent, then deletes it if this client owns it. */
export async function connectGateway(port: number, lease: string): Promise<LockClient> {
  const connection = await HttpConnection.open(HOST, port);
  const transact = async (condition: string, action: string): Promise<void> => {
    const reply = await connection.call("POST", "/v3/kv/txn", `{"compare":[${condition}],"success":[${action}]}`);
    if (!reply.includes('"succeeded":true')) throw new Error(`etcd refused an uncontended lock: ${reply}`);
  };
  return {
    async pair(name) {
      const key = btoa(name);
      await transact(
        `{"key":"${key}","target":"VERSION","result":"EQUAL","version":"0"}`,
        `{"request_put":{"key":"${key}","value":"${key}","lease":"${lease}"}}`,
      );
      await transact(
        `{"key":"${key}","target":"VALUE","result":"EQUAL","value":"${key}"}`,
        `{"request_delete_range":{"key":"${key}"}}`,
      );
    },
    close: () => connection.close(),
  };
}
