/** The systems of the store workloads, and the keys that they hold before anything is measured. */
import { structuredBody } from "../../clients/body.ts";
import { driven, type DriverName } from "../../clients/driven.ts";
import type { StoreSetup } from "../../drivers/stores.ts";
import { sharedEtcd } from "../../peers/etcd.ts";
import { natsBucketPorts } from "../../peers/nats.ts";
import { redisPorts } from "../../peers/redis.ts";
import type { Stage } from "../../rounds/stage.ts";
import { ourPorts, shardLeader, threeNodes } from "../../servers/mufakat.ts";
import { untilQuiet } from "../../servers/usage.ts";
import { OUTSTANDING } from "../messages/pass.ts";

export const STORE = "bench";
/** The release that added stores. */
export const SINCE = { since: "0.8.0" };
export const KEYS = 100_000;
/** etcd keeps every revision, since nothing compacts them here, and a fast machine would reach the default of 2 GiB. */
export const ETCD_QUOTA = `--quota-backend-bytes=${8 * 2 ** 30}`;
/** The longest wait for the last turn's snapshot, compaction or rewrite, which would slow down the next contender. */
const SETTLE_SECONDS = 3;

export type System = StoreSetup["system"] | "etcd";
export type Setup = StoreSetup<System>;

/** etcd's and NATS's clients connect to the leader, which mufakat's client finds by itself. */
const PORTS: Record<System, (stage: Stage, store: string) => Promise<readonly number[]>> = {
  mufakat: (stage, store) => shardSettled(stage, store).then(() => ourPorts(stage)),
  etcd: async (stage) => [(await (await sharedEtcd(stage, [ETCD_QUOTA])).cluster.leader()).clientPort],
  nats: natsBucketPorts,
  redis: (stage) => redisPorts(stage, "always"),
};

function shardSettled(stage: Stage, store: string): Promise<unknown> {
  return stage.once(`the leader of ${store}`, async () => shardLeader(await threeNodes(stage), store));
}

/** A setup for one client with 64 callers. Each size of value has keys of its own. */
export function setupOf(system: System, ports: readonly number[], keys: number, bytes: number, store = STORE): Setup {
  const data = structuredBody(bytes);
  return { system, ports, store, prefix: `${bytes}/`, keys, data, clients: 1, callers: OUTSTANDING };
}

/** Writes every key. It has a process of its own, so that it does not appear in a measured client's profile. */
export async function fill(stage: Stage, setup: Setup): Promise<void> {
  const driver: DriverName = setup.system === "etcd" ? "go.etcdFill" : "stores.fill";
  await driven({ driver, variant: "fill", setup: async () => setup })(stage, 0);
}

/** Starts and fills the system if necessary, and resolves when all servers are quiet. */
export async function filled(stage: Stage, system: System, bytes: number, store = STORE): Promise<Setup> {
  const setup = setupOf(system, await PORTS[system](stage, store), stage.sized(KEYS), bytes, store);
  await stage.once(`the keys of ${system}, ${store}, ${bytes}`, () => fill(stage, setup));
  await untilQuiet(stage.serverPids, SETTLE_SECONDS);
  return setup;
}
