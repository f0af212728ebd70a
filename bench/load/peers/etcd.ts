import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { loadSync, type MethodDefinition, type ServiceDefinition } from "@grpc/proto-loader";
import { eventually } from "../../../test/support/eventually.ts";
import { repeat, summarizeLatencies } from "../clients/closed-loop.ts";
import { HttpConnection } from "../clients/http-connection.ts";
import { startLineClient } from "../clients/line-client.ts";
import { type ConnectLocks, type LockClient, repeatPairs } from "../clients/lock-client.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Load } from "../rounds/workload.ts";
import { Cluster, fetchStatus, HOST, type System, loopbackUrl } from "../servers/cluster.ts";

/** All keys share one long lease, so that a pair does not pay for creating one. */
const LEASE_TTL_SECONDS = 86_400;

export interface Etcd {
  readonly cluster: Cluster;
  readonly lease: string;
  /** Connects to the JSON gateway, so that one load generator drives both etcd and mufakat. */
  readonly connect: ConnectLocks;
}

/** Three nodes with etcd's defaults, including fsync, except for the given flags. */
export function sharedEtcd(stage: Stage, flags: readonly string[] = []): Promise<Etcd> {
  const system: System = {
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
  return stage.once(`etcd ${flags.join(" ")}`, async () => {
    const cluster = await Cluster.start(stage, system, 3);
    const grant = { method: "POST", body: JSON.stringify({ TTL: LEASE_TTL_SECONDS }) };
    const granted = (): Promise<{ ID: string }> => fetchStatus(cluster.ports[0] ?? 0, "/v3/lease/grant", grant);
    const { ID: lease } = await eventually(granted, { what: "a lease of etcd" });
    return { cluster, lease, connect: (port) => connectGateway(port, lease) };
  });
}

export function gatewayPairs(outstanding: number): Load {
  return async (stage, seconds) => {
    const { cluster, connect } = await sharedEtcd(stage);
    return repeatPairs(connect, (await cluster.leader()).clientPort, outstanding, seconds);
  };
}

/** Concurrent pairs share one channel to the leader. */
export function grpcPairs(outstanding: number): Load {
  return async (stage, seconds) => {
    const { cluster, lease } = await sharedEtcd(stage);
    const { clientPort } = await cluster.leader();
    const client = await stage.once(`etcd's channel ${clientPort}`, async () =>
      stage.clients.adopt(connectGrpc(clientPort, lease), (opened) => opened.close()),
    );
    return repeat(outstanding, seconds, (id) => client.pair(`bench-${id}`));
  };
}

/** The same through etcd's own Go client, which takes far less CPU time from the servers than grpc-js does. */
export function goPairs(outstanding: number): Load {
  return async (stage, seconds) => {
    const program = await stage.once("etcd's Go client", () => buildGoClient(stage));
    const { cluster, lease } = await sharedEtcd(stage);
    const { clientPort } = await cluster.leader();
    const run = await stage.once(`etcd's Go client ${clientPort}`, async () =>
      startLineClient<{ latencies: number[]; seconds: number }>(stage, [program, `${HOST}:${clientPort}`]),
    );
    const turn = await run({ lease, outstanding, seconds });
    return summarizeLatencies(turn.latencies, turn.seconds);
  };
}

async function buildGoClient(stage: Stage): Promise<string> {
  const program = join(stage.newDirectory(), "etcd-client");
  const cwd = join(import.meta.dir, "etcd-client");
  const build = Bun.spawn(["go", "build", "-buildvcs=false", "-o", program], { cwd, stderr: "pipe" });
  const [code, errors] = await Promise.all([build.exited, new Response(build.stderr).text()]);
  if (code !== 0) throw new Error(`etcd's Go client cannot be built: ${errors}`);
  return program;
}

/** A minimal lock: creates the key if it is absent, then deletes it if this client owns it. */
async function connectGateway(port: number, lease: string): Promise<LockClient> {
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

/** The same two transactions over gRPC. */
function connectGrpc(port: number, lease: string): LockClient {
  const service = loadSync(join(import.meta.dir, "etcd.proto"))["etcdserverpb.KV"] as ServiceDefinition;
  const txn = service["Txn"] as MethodDefinition<object, { succeeded?: boolean }>;
  // Retries and channel statistics would add work to every call.
  const options = { "grpc.enable_retries": 0, "grpc.enable_channelz": 0, "grpc.enable_http_proxy": 0 };
  const client = new Client(`${HOST}:${port}`, credentials.createInsecure(), options);
  const transact = (condition: object, action: object): Promise<void> =>
    new Promise((resolve, reject) => {
      const request = { compare: [condition], success: [action] };
      client.makeUnaryRequest(txn.path, txn.requestSerialize, txn.responseDeserialize, request, (error, reply) => {
        if (reply?.succeeded === true) resolve();
        else reject(error ?? new Error("etcd refused an uncontended lock"));
      });
    });
  return {
    async pair(name) {
      const key = Buffer.from(name);
      await transact({ key, target: "VERSION", version: 0 }, { put: { key, value: key, lease } });
      await transact({ key, target: "VALUE", value: key }, { delete: { key } });
    },
    close: () => client.close(),
  };
}
