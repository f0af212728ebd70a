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

export type InterfaceName = "javascript" | "function" | "python" | "asyncio" | "http" | "command";

/** One operation of the table of interfaces, for any client of any system. */
export interface CallSetup extends Servers {
  readonly operation: OperationName;
  readonly via: InterfaceName;
  /** The name of the queue, topic or store. A caller's own lock or key is NAME-CALLER. */
  readonly name: string;
  readonly data: Order;
  readonly callers: number;
  /** If set, one step handles this many waiting items, up to `callers` at once. */
  readonly backlog?: number;
  /** Only for etcd: the lease of all locks. */
  readonly lease?: string;
  /** Only for mufakat's ledger: the text of genesis.json. */
  readonly genesis?: string;
  /** Only for Redis: the Lua scripts that its clients in both languages run. */
  readonly scripts?: Readonly<Record<"acquire" | "take", string>>;
}

export type OperationName =
  | "lock"
  | "acquire"
  | "take"
  | "publish"
  | "consume"
  | "addJob"
  | "runJobs"
  | "emit"
  | "listen"
  | "cacheSet"
  | "cacheGet"
  | "submit"
  | "storeSet"
  | "storeGet";
