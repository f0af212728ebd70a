import type { Cluster } from "./cluster.ts";

declare const WebSocketPair: new () => readonly [{ readonly readyState: number }];
type Members = Record<PropertyKey, unknown>;

/** A request that is older than this many others gets a new client for its next call. */
const MAX_CLIENTS = 64;
/** These members lead to objects without I/O, which an application may keep in a module's scope too. */
const HANDLES: readonly PropertyKey[] = ["queue", "cache", "semaphore", "election", "ledger"];

/**
 * Gives each request on workerd its own client behind one shared object. There, sockets and timers belong to the request
 * that made them and end with it. workerd does not name the current request, but only that request can read its socket.
 */
export function perRequest(create: () => Cluster): Cluster {
  const atModuleScope = create();
  const clients: { readonly client: Cluster; readonly socket: { readonly readyState: number } }[] = [];
  const current = (): Cluster => {
    const own = clients.find(({ socket }) => unlessRefused(() => socket.readyState) !== undefined);
    if (own !== undefined) return own.client;
    const socket = unlessRefused(() => new WebSocketPair()[0]);
    if (socket === undefined) return atModuleScope;
    const client = create();
    if (clients.unshift({ client, socket }) > MAX_CLIENTS) clients.pop();
    return client;
  };
  return follow(current, (client) => client) as unknown as Cluster;
}

/** @returns an object whose methods call those of `pick(current())` */
function follow(current: () => Cluster, pick: (client: Cluster) => unknown): Members {
  const picked = new WeakMap<Cluster, Members>();
  const target = (): Members => {
    const client = current();
    if (!picked.has(client)) picked.set(client, pick(client) as Members);
    return picked.get(client) as Members;
  };
  return new Proxy(target(), {
    get(first, key) {
      const isMethod = typeof first[key] === "function";
      const use = (owner: unknown, args: unknown[]): unknown =>
        isMethod
          ? (owner as Record<PropertyKey, (...args: unknown[]) => unknown>)[key]?.(...args)
          : (owner as Members)[key];
      if (!HANDLES.includes(key)) return isMethod ? (...args: unknown[]) => use(target(), args) : first[key];
      const handle = (...args: unknown[]): Members => follow(current, (client) => use(client, args));
      return isMethod ? handle : handle();
    },
  });
}

function unlessRefused<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
