/** Sentinel sets and Clusters on loopback: in containers where Docker works, otherwise as processes. */
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { hostImage } from "./host-container.ts";
import { RedisServer, type ServerOptions } from "./redis-server.ts";

export interface TopologyOptions extends Omit<ServerOptions, "lines" | "image"> {
  /** The number of replicas of each primary. */
  readonly replicas?: number;
  /** Command-line arguments of the servers that hold data. */
  readonly settings?: readonly string[];
  /** How long a primary must be silent to be replaced. */
  readonly downAfterMs?: number;
}

const SLOTS = 16_384;
/**
 * These settings make a replica sync at once and get an offset soon. `CLUSTER SLOTS` hides a replica that has no
 * offset.
 */
const QUICK = ["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"];

function times<Value>(count: number, make: () => Promise<Value>): Promise<Value[]> {
  return Promise.all(Array.from({ length: count }, make));
}

function startServer(options: ServerOptions, ...settings: readonly string[]): Promise<RedisServer> {
  return RedisServer.startWith({ ...options, image: options.program === undefined && hostImage() }, ...settings);
}

function hostsOf(servers: readonly RedisServer[]): string {
  return servers.map(({ port }) => `127.0.0.1:${port}`).join(",");
}

async function dispose(servers: readonly RedisServer[]): Promise<void> {
  await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
}

/** Waits until `count` replicas have confirmed all that the primary holds. */
export async function replicated(primary: RedisServer, count: number): Promise<void> {
  const info = async (): Promise<string> => String(await primary.ask("INFO", "replication"));
  const wanted = Number(/master_repl_offset:(\d+)/.exec(await info())?.[1]);
  const isDone = async (): Promise<boolean> =>
    [...(await info()).matchAll(/state=online,offset=(\d+)/g)].filter(([, at]) => Number(at) >= Math.max(1, wanted))
      .length >= count;
  await eventually(isDone, { intervalMs: 100, what: `${count} replicas are in sync` });
}

/** One primary named `main`, its replicas (two by default) and its sentinels (three by default). */
export class SentinelSet implements AsyncDisposable {
  private constructor(
    readonly url: string,
    readonly servers: readonly RedisServer[],
    readonly sentinels: readonly RedisServer[],
  ) {}

  static async start(options: TopologyOptions & { readonly sentinels?: number } = {}): Promise<SentinelSet> {
    const { replicas = 2, sentinels: count = 3, settings = [], downAfterMs = 1_000 } = options;
    const primary = await startServer(options, ...QUICK, ...settings);
    const following = { ...options, lines: [`replicaof 127.0.0.1 ${primary.port}`] };
    const others = await times(replicas, () => startServer(following, ...QUICK, ...settings));
    await replicated(primary, replicas);
    const lines = [
      `sentinel monitor main 127.0.0.1 ${primary.port} ${Math.floor(count / 2) + 1}`,
      `sentinel down-after-milliseconds main ${downAfterMs}`,
      "sentinel failover-timeout main 5000",
    ];
    const sentinels = await times(count, () => startServer({ ...options, lines }, "--sentinel"));
    const url = `redis${options.tls ? "s" : ""}+sentinel://${hostsOf(sentinels)}/main`;
    const set = new SentinelSet(url, [primary, ...others], sentinels);
    await set.settled().catch(async (error: unknown) => {
      await set[Symbol.asyncDispose]();
      throw error;
    });
    return set;
  }

  /** The primary according to the first sentinel. */
  async primary(): Promise<RedisServer> {
    const [, port] = (await this.sentinels[0]!.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")) as string[];
    return this.servers.find((server) => server.port === Number(port))!;
  }

  /** Waits until every sentinel knows all the others and all replicas, and the replicas are in sync. */
  async settled(): Promise<void> {
    let infos: unknown[] = [];
    // On a busy machine, the primary may change meanwhile.
    const isSettled = async (): Promise<boolean> => {
      const primary = await this.primary();
      const replicas = this.servers.length - 1;
      const wanted = `status=ok,address=127.0.0.1:${primary.port},slaves=${replicas},sentinels=${this.sentinels.length}`;
      infos = await Promise.all(this.sentinels.map((sentinel) => sentinel.ask("INFO", "sentinel")));
      const isAgreed = infos.every((info) => String(info).includes(wanted));
      const own = String(await primary.ask("INFO", "replication"));
      infos.push(own);
      return isAgreed && own.match(/state=online,offset=[1-9]/g)?.length === replicas;
    };
    await eventually(isSettled, {
      deadlineMs: 60_000,
      intervalMs: 100,
      what: () => `a settled set: ${infos.join("")}`,
    });
  }

  /** Runs `SENTINEL FAILOVER`. @returns the new primary, once it is promoted */
  async failOver(): Promise<RedisServer> {
    const old = await this.primary();
    await eventually(() => this.sentinels[0]!.ask("SENTINEL", "FAILOVER", "main"), { what: "a failover starts" });
    return this.successorOf(old);
  }

  successorOf(old: RedisServer): Promise<RedisServer> {
    const successor = async () => [await this.primary()].find((primary) => primary !== old);
    return eventually(successor, { what: "a replica is promoted" });
  }

  [Symbol.asyncDispose] = () => dispose([...this.sentinels, ...this.servers]);
}

/** Three primaries without replicas by default. The first `primaries` servers start as the primaries. */
export class RedisCluster implements AsyncDisposable {
  private constructor(
    readonly url: string,
    readonly servers: readonly RedisServer[],
  ) {}

  static async start(options: TopologyOptions & { readonly primaries?: number } = {}): Promise<RedisCluster> {
    const { primaries = 3, replicas = 0, settings = [], downAfterMs = 2_000 } = options;
    const own = ["--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"];
    own.push("--cluster-node-timeout", String(downAfterMs), "--cluster-allow-replica-migration", "no", ...QUICK);
    const buses = freePorts(primaries * (1 + replicas));
    const servers = await Promise.all(
      buses.map((bus) => startServer(options, ...own, "--cluster-port", String(bus), ...settings)),
    );
    const url = `redis${options.tls ? "s" : ""}+cluster://${hostsOf(servers.slice(0, primaries))}`;
    const cluster = new RedisCluster(url, servers);
    await cluster.form(primaries, buses).catch(async (error: unknown) => {
      await cluster[Symbol.asyncDispose]();
      throw error;
    });
    return cluster;
  }

  /** The key's slot and its primary, according to `witness`. */
  async placeOf(key: string, witness = this.servers[0]!): Promise<{ slot: number; primary: RedisServer }> {
    const slot = Number(await witness.ask("CLUSTER", "KEYSLOT", key));
    const ranges = (await witness.ask("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
    const port = ranges.find(([from, to]) => from <= slot && slot <= to)?.[2][1];
    return { slot, primary: this.servers.find((server) => server.port === port)! };
  }

  /** Starts to move a slot as `redis-cli --cluster reshard` does, and stalls. @returns the steps that remain */
  async openMove(slot: number, from: RedisServer, to: RedisServer) {
    const fromId = String(await from.ask("CLUSTER", "MYID"));
    const toId = String(await to.ask("CLUSTER", "MYID"));
    await to.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", fromId);
    await from.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", toId);
    const moveKeys = async (): Promise<void> => {
      const keys = (await from.ask("CLUSTER", "GETKEYSINSLOT", slot, 1_000)) as string[];
      if (keys.length === 0) return;
      await from.ask("MIGRATE", "127.0.0.1", to.port, "", 0, 30_000, "KEYS", ...keys);
      await moveKeys();
    };
    const finish = async (): Promise<void> => {
      await moveKeys();
      for (const server of [to, from]) await server.ask("CLUSTER", "SETSLOT", slot, "NODE", toId);
    };
    return { moveKeys, finish };
  }

  /** Gives the slots of `server` to `heir`, and takes it out as `redis-cli --cluster del-node` does: it keeps its id. */
  async remove(server: RedisServer, heir: RedisServer): Promise<void> {
    const id = String(await server.ask("CLUSTER", "MYID"));
    const ranges = (await server.ask("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
    await server.ask("FLUSHALL");
    await server.ask("CLUSTER", "RESET", "SOFT");
    for (const other of this.servers) if (other !== server) await other.ask("CLUSTER", "FORGET", id);
    for (const [first, last, [, port]] of ranges) {
      if (port === server.port) await heir.ask("CLUSTER", "ADDSLOTSRANGE", first, last);
    }
  }

  [Symbol.asyncDispose] = () => dispose(this.servers);

  private async form(primaries: number, buses: readonly number[]): Promise<void> {
    const { servers } = this;
    const edge = (at: number): number => Math.floor((SLOTS * at) / primaries);
    for (const [at, server] of servers.entries()) {
      await server.ask("CLUSTER", "SET-CONFIG-EPOCH", at + 1);
      if (at < primaries) await server.ask("CLUSTER", "ADDSLOTSRANGE", edge(at), edge(at + 1) - 1);
      for (let other = 0; other < at; other++) {
        await server.ask("CLUSTER", "MEET", "127.0.0.1", servers[other]!.port, buses[other]!);
      }
    }
    for (const [at, replica] of servers.slice(primaries).entries()) {
      const id = String(await servers[at % primaries]!.ask("CLUSTER", "MYID"));
      await eventually(() => replica.ask("CLUSTER", "REPLICATE", id), { what: "the replica knows its primary" });
    }
    const isFormed = async (server: RedisServer): Promise<boolean> => {
      const ranges = (await server.ask("CLUSTER", "SLOTS")) as unknown[][];
      const listed = ranges.flatMap((range) => range.slice(2)).length;
      return listed === servers.length && String(await server.ask("CLUSTER", "INFO")).includes("cluster_state:ok");
    };
    for (const each of servers) await eventually(() => isFormed(each), { intervalMs: 100, what: "the Cluster is up" });
  }
}

/** Makes a server without slots a Cluster of its own, and waits until that takes writes. */
export async function takeAllSlots(server: RedisServer): Promise<void> {
  await server.ask("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1);
  const isUp = async (): Promise<boolean> => String(await server.ask("CLUSTER", "INFO")).includes("cluster_state:ok");
  await eventually(isUp, { intervalMs: 100, what: "the Cluster is up" });
}
