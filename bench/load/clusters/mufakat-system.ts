import { eventually } from "../../../test/support/eventually.ts";
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { HttpConnection } from "../http-connection.ts";
import { askNode, type LockClient, type NodeView, type Place, type System } from "./system.ts";

/** mufakat with its defaults: 50 ms heartbeats and a minimum election timeout of 300 ms. */
export class MufakatSystem implements System {
  readonly name = "mufakat";

  /** @param flags additional flags for `serve` */
  constructor(
    private readonly program: Program,
    private readonly flags: readonly string[] = [],
  ) {}

  command(places: readonly Place[], index: number): string[] {
    const { host, clientPort, peerPort, directory } = places[index] as Place;
    const peers = places.map((place, i) => `node${i + 1}=${place.host}:${place.peerPort}`);
    return [
      ...this.program,
      "serve",
      ...["--id", `node${index + 1}`, "--cluster", "bench", "--data", directory],
      ...["--listen", `${host}:${clientPort}`, "--peer-listen", `${host}:${peerPort}`, "--peers", peers.join(",")],
      // Addresses in network namespaces are not loopback addresses.
      "--insecure",
      ...this.flags,
    ];
  }

  async view({ host, clientPort }: Place): Promise<NodeView | undefined> {
    const root = await askNode<{ node_id: string; leader: string | null }>(`http://${host}:${clientPort}/`, {
      method: "GET",
    });
    return root === undefined ? undefined : { id: root.node_id, leader: root.leader ?? undefined };
  }

  /** Waits until the node's groups have left feature level 1, at which a new cluster starts. */
  async prepare({ host, clientPort }: Place): Promise<void> {
    const isRaised = async (): Promise<boolean> => {
      const page = await (await fetch(`http://${host}:${clientPort}/metrics`)).text();
      return !/^mufakat_feature_level\{.*\} [01]$/m.test(page);
    };
    await eventually(isRaised, { intervalMs: 200, what: "every group to raise its feature level" });
  }

  async connect({ host, clientPort }: Place): Promise<LockClient> {
    const connection = await HttpConnection.open(host, clientPort);
    return {
      pair: (name) => lockPair(connection, name),
      close: () => connection.close(),
    };
  }
}

/** Acquires and releases a lock over HTTP. */
async function lockPair(connection: HttpConnection, name: string): Promise<void> {
  const lock = await connection.request("POST", `/lock/${name}?owner=${name}&ttl=60&timeout=0`);
  if (lock.status !== 200) throw new Error(`lock: ${lock.status} ${lock.body}`);
  const unlock = await connection.request("DELETE", `/lock/${name}?owner=${name}`);
  if (unlock.status !== 200) throw new Error(`unlock: ${unlock.status} ${unlock.body}`);
}
