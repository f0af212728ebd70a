import { Client, credentials } from "@grpc/grpc-js";
import { loadSync, type MethodDefinition, type ServiceDefinition } from "@grpc/proto-loader";
import { loop } from "../clients/closed-loop.ts";
import { HOST } from "../servers/loopback.ts";
import { type LockSetup, openClients, type Run } from "./setups.ts";

const OPTIONS = {
  // Retries and channel statistics would add work to every call.
  "grpc.enable_retries": 0,
  "grpc.enable_channelz": 0,
  "grpc.enable_http_proxy": 0,
  // Otherwise all clients of a process would share one connection.
  "grpc.use_local_subchannel_pool": 1,
};

export interface EtcdSetup extends LockSetup {
  /** The path of etcd.proto. */
  readonly proto: string;
}

/** The two transactions of go/etcd.go, through grpc-js. */
export async function locks({ ports, clients, callers, lease, proto }: EtcdSetup): Promise<Run> {
  const service = loadSync(proto)["etcdserverpb.KV"] as ServiceDefinition;
  const txn = service["Txn"] as MethodDefinition<object, { succeeded?: boolean }>;
  const clientOf = await openClients(
    clients,
    () => new Client(`${HOST}:${ports[0]}`, credentials.createInsecure(), OPTIONS),
  );
  const transact = (client: Client, condition: object, action: object): Promise<void> =>
    new Promise((resolve, reject) => {
      const request = { compare: [condition], success: [action] };
      client.makeUnaryRequest(txn.path, txn.requestSerialize, txn.responseDeserialize, request, (error, reply) => {
        if (reply?.succeeded === true) resolve();
        else reject(error ?? new Error("etcd refused an uncontended lock"));
      });
    });
  return (seconds) =>
    loop(callers, seconds, async (caller) => {
      const key = Buffer.from(`bench-${process.pid}-${caller}`);
      await transact(clientOf(caller), { key, target: "VERSION", version: 0 }, { put: { key, value: key, lease } });
      await transact(clientOf(caller), { key, target: "VALUE", value: key }, { delete: { key } });
    });
}
