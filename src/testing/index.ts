// The public interface of `mufakat/testing`.
import "../client/node.ts";
import type { Cluster } from "../client/cluster.ts";
import { connect, type ConnectOptions } from "../client/connect.ts";
import { asyncDispose } from "../client/dispose.ts";
import { MufakatError } from "../client/errors.ts";
import { formatHostPort } from "../kernel/addresses.ts";
import { ADDRESS, startMemoryNode } from "./memory-node.ts";
import { socketsTo } from "./memory-socket.ts";

/** The options of `connect` that do not concern the network. */
export type MemoryOptions = Pick<ConnectOptions, "timeoutMs" | "parse" | "stringify" | "clock">;

/** A cluster inside this process, and its first client. Closing it closes all its clients and discards its state. */
export interface MemoryCluster extends Cluster {
  /** The text of the genesis file, for verifying ledger receipts. */
  readonly genesis: string;

  /**
   * Creates another client of this cluster, which stands for another process.
   *
   * @example
   * ```ts
   * const other = cluster.connect({ timeoutMs: 5_000 });
   * console.log((await other.status()).members.length);
   * await other.close();
   * ```
   */
  connect(options?: MemoryOptions): Cluster;
}

/**
 * Starts an empty one-node cluster for a test. It runs the server's own code, without a socket or a file.
 *
 * @example
 * ```ts
 * const fresh = memoryCluster();
 * console.log((await fresh.status()).members.length);
 * await fresh.close();
 * ```
 */
export function memoryCluster(options?: MemoryOptions): MemoryCluster {
  const node = startMemoryNode();
  const network = { transport: "connection", WebSocket: socketsTo(node), token: "", discover: false } as const;
  const clients: Cluster[] = [];
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> =>
    (closing ??= Promise.all(clients.map((client) => client.close())).then(() => node.stop()));
  const addClient = (own?: MemoryOptions): Cluster => {
    if (closing !== undefined) throw new MufakatError("closed", "The in-memory cluster is closed.");
    const client = connect(formatHostPort(ADDRESS), { ...own, ...network });
    clients.push(client);
    return client;
  };
  try {
    return { ...addClient(options), genesis: node.genesis, connect: addClient, close, [asyncDispose]: close };
  } catch (error) {
    void close();
    throw error;
  }
}
