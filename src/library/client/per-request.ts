import type { Caller } from "./caller.ts";
import type { Hold } from "./locks/hold.ts";

declare const WebSocketPair: new () => readonly [{ readonly readyState: number }];
type Members = Record<PropertyKey, (...args: unknown[]) => unknown>;
type Choose = (options?: { readonly within?: Partial<Hold> }) => Caller;

/**
 * How many requests' clients are remembered. An older request gets a new client. The list is short, because a new
 * request tests every entry, and each test throws an exception.
 */
const MAX_REQUESTS = 16;
/**
 * The methods that do no I/O and return a handle. An application may keep a handle at module scope, so each handle
 * needs a per-request proxy too.
 */
const HANDLES: readonly PropertyKey[] = [
  "queue",
  "jobQueue",
  "topic",
  "store",
  "cache",
  "cacheNamespace",
  "semaphore",
  "election",
  "rateLimit",
];

/**
 * Gives each request on workerd its own client behind one shared object. There, sockets and timers belong to the
 * request that made them and end with it. workerd has no id for the current request, so each request gets a dummy
 * socket: reading it throws in every other request.
 *
 * @param create `isShared` is false only for the request that called `connect`, which can be expected to close its
 * client
 * @param over makes the methods of one request's client
 */
export function perRequest<Client>(create: (isShared?: boolean) => Caller, over: (caller: Caller) => Client): Client {
  let isShared = false;
  const atModuleScope = create();
  const own = new WeakSet<Caller>();
  const requests: { readonly caller: Caller; readonly socket: { readonly readyState: number } }[] = [];
  const choose: Choose = (options) => {
    // A nested lock needs the client of the outer one, however old its request is.
    const holder = options?.within?.lease?.deps.caller;
    if (holder !== undefined && own.has(holder)) return holder;
    const known = requests.find(({ socket }) => undefinedIfThrows(() => socket.readyState));
    if (known !== undefined) return known.caller;
    const socket = undefinedIfThrows(() => new WebSocketPair()[0]);
    if (socket === undefined) return atModuleScope;
    const caller = create(isShared);
    own.add(caller);
    if (requests.unshift({ caller, socket }) > MAX_REQUESTS) requests.pop();
    return caller;
  };
  // This creates the client of the current request, if there is one. That must happen before `isShared` is set.
  const client = proxyPerRequest(choose, over);
  isShared = true;
  return client as Client;
}

/** @returns an object whose methods call those of the object that `make` returns for the current request */
function proxyPerRequest(choose: Choose, make: (caller: Caller) => unknown): Members {
  const made = new WeakMap<Caller, unknown>();
  const of = (caller: Caller): Members => (made.get(caller) ?? made.set(caller, make(caller)).get(caller)) as Members;
  return new Proxy(of(choose()), {
    get(first, key) {
      if (key === "ledger" && key in first) return proxyPerRequest(choose, (caller) => of(caller)[key]);
      if (typeof first[key] !== "function") return first[key];
      return (...args: unknown[]): unknown => {
        const call = (caller: Caller): unknown => of(caller)[key]?.(...args);
        return HANDLES.includes(key)
          ? proxyPerRequest(choose, call)
          : call(choose(args.at(-1) as Parameters<Choose>[0]));
      };
    },
  });
}

function undefinedIfThrows<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
