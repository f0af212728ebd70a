/** The arguments that the drivers of several systems share. Every count is that of one process. */
import type { Order } from "../clients/body.ts";
import type { Tally } from "../clients/closed-loop.ts";

/** Runs one turn. */
export type Run = (seconds: number) => Promise<Tally>;

export interface Servers {
  readonly ports: readonly number[];
}

export interface Callers {
  /** Each client has its own connections. */
  readonly clients: number;
  /** Each caller has one operation in flight. They are spread evenly over the clients. */
  readonly callers: number;
}

export interface LockSetup extends Servers, Callers {
  /** If set, the nth callers of all processes wait for the same lock, and hold it for this long. */
  readonly holdMs?: number;
  /** Only for mufakat. The default is the WebSocket. */
  readonly transport?: "http";
  /** Only for etcd: the lease of all keys. */
  readonly lease?: string;
  /** Only for Redlock: the mean delay between attempts, if not the library's default. */
  readonly retryMs?: number;
}

export interface MessageSetup extends Servers, Callers {
  readonly queue: string;
  readonly data: Order;
  readonly batch: number;
}

export interface LedgerSetup extends Servers {
  readonly callers: number;
  readonly data: Order;
}

/** Opens the clients, and returns a function that gives each caller its own. */
export async function openClients<Client>(
  count: number,
  open: (index: number) => Client | Promise<Client>,
): Promise<(caller: number) => Client> {
  const clients = await Promise.all(Array.from({ length: count }, async (_, index) => open(index)));
  return (caller) => clients[caller % count] as Client;
}
