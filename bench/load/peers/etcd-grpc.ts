import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { loadSync, type MethodDefinition, type ServiceDefinition } from "@grpc/proto-loader";
import type { LockClient, Place } from "../clusters/system.ts";

/** The two transactions of `EtcdSystem` over gRPC. Concurrent pairs share the channel. */
export function connectEtcdGrpc({ host, clientPort }: Place, lease: string): LockClient {
  const service = loadSync(join(import.meta.dir, "etcd.proto"))["etcdserverpb.KV"] as ServiceDefinition;
  const txn = service["Txn"] as MethodDefinition<object, { succeeded?: boolean }>;
  // Retries and channel statistics would add work to every call.
  const options = { "grpc.enable_retries": 0, "grpc.enable_channelz": 0, "grpc.enable_http_proxy": 0 };
  const client = new Client(`${host}:${clientPort}`, credentials.createInsecure(), options);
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
