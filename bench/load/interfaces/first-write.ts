/** The time and CPU time from the start of one new node to its first write, which takes and releases a lock. */
import { eventually } from "../../../test/support/eventually.ts";
import { type ConnectLocks, connectHttpLocks } from "../clients/lock-client.ts";
import { connectGateway, etcdSystem } from "../peers/etcd.ts";
import type { Stage } from "../rounds/stage.ts";
import { Cluster, type System } from "../servers/cluster.ts";
import { mufakatSystem } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";
import type { Client } from "./clients.ts";

/** In etcd's API, the lease of a key that has none. */
const NO_LEASE = "0";

function firstWrite(systemOf: (stage: Stage) => System, connect: ConnectLocks): Client["run"] {
  return async (outer) => {
    await using stage = outer.fresh();
    const startMs = performance.now();
    const {
      ports: [port = 0],
      pids,
    } = await Cluster.start(stage, systemOf(stage), 1);
    const client = stage.clients.adopt(await connect(port), (each) => each.close());
    await eventually(() => client.pair("first").then(() => true), { what: "the first write" });
    return { value: 1000 / (performance.now() - startMs), operations: 1, cpuSeconds: cpuSecondsOf(pids) };
  };
}

export const ourFirstWrite: Client["run"] = firstWrite(mufakatSystem, connectHttpLocks);
export const etcdFirstWrite: Client["run"] = firstWrite(etcdSystem, (port) => connectGateway(port, NO_LEASE));
