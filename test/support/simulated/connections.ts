/** Connections between simulated processes. Like TCP's, they keep the order, and hold their data while an end is cut off. */
import { reportUncaught, type SimProcess, type World } from "./world.ts";

const LATENCY_MS = { min: 0.3, max: 2 };
const FIRST_FREE_PORT = 40_000;

/** One direction of a connection. */
class Pipe {
  private readonly held: (() => void)[] = [];
  private lastArrivalMs = 0;

  constructor(
    private readonly from: SimProcess,
    private readonly to: SimProcess,
  ) {}

  /** Runs `arrive` in the receiving process, after all that was sent before. */
  send(arrive: () => void): void {
    if (this.held.push(arrive) === 1) this.flush();
  }

  private flush(): void {
    const { from, to } = this;
    const cut = [from, to].find(({ isCutOff }) => isCutOff);
    if (cut !== undefined) return void cut.onReconnect.push(() => this.flush());
    const { world } = to;
    const { nowMs } = world.scheduler;
    this.lastArrivalMs = Math.max(this.lastArrivalMs, nowMs + world.between(LATENCY_MS.min, LATENCY_MS.max));
    for (const arrive of this.held.splice(0)) to.at(this.lastArrivalMs, arrive);
  }
}

/** One end of a connection. */
export class End {
  /** Called in this end's process when the other end has closed, or its process has ended. */
  onClosed: () => void = () => {};
  isOpen = true;
  private other!: End;
  private readonly pipe: Pipe;

  private constructor(
    readonly process: SimProcess,
    peer: SimProcess,
  ) {
    this.pipe = new Pipe(process, peer);
    if (process.isAlive) process.onEnd.add(this.close);
  }

  static pair(client: SimProcess, server: SimProcess): [client: End, server: End] {
    const ends: [End, End] = [new End(client, server), new End(server, client)];
    [ends[0].other, ends[1].other] = [ends[1], ends[0]];
    return ends;
  }

  /** Runs `arrive` in the other end's process, unless that end has closed by then. */
  send(arrive: () => void): void {
    const { other } = this;
    if (this.isOpen) this.pipe.send(() => other.isOpen && arrive());
  }

  readonly close = (): void => {
    const { other } = this;
    this.send(() => {
      other.forget();
      other.onClosed();
    });
    this.forget();
  };

  private forget(): void {
    this.isOpen = false;
    this.process.onEnd.delete(this.close);
  }
}

export interface Listener {
  readonly process: SimProcess;
  /** The kernel has accepted a connection. The process may not have noticed yet. */
  accepted(end: End): void;
}

const listenersByWorld = new WeakMap<World, Map<number, Listener>>();

function listenersOf(world: World): Map<number, Listener> {
  const listeners = listenersByWorld.get(world) ?? new Map<number, Listener>();
  listenersByWorld.set(world, listeners);
  return listeners;
}

/** @param wanted 0 for any free port @returns the port, and a function that frees it */
export function listen(listener: Listener, wanted: number): { port: number; close: () => void } {
  const { process } = listener;
  const listeners = listenersOf(process.world);
  // A port that is chosen here is never chosen again, so its server can return to it.
  const port = wanted === 0 ? FIRST_FREE_PORT + process.world.nextSerial() : wanted;
  if (listeners.has(port)) throw Object.assign(new Error(`Port ${port} is in use.`), { code: "EADDRINUSE" });
  listeners.set(port, listener);
  const close = (): void => {
    if (listeners.get(port) === listener) listeners.delete(port);
    process.onEnd.delete(close);
  };
  process.onEnd.add(close);
  return { port, close };
}

export interface Dialing<Server extends Listener> {
  /** True once the client has given up. */
  isAbandoned(): boolean;
  /** Called in the client's process. */
  refused(): void;
  /** Called at the moment of the handshake, in neither process. */
  connected(ends: [client: End, server: End], listener: Server): void;
}

/** @throws unless the host is 127.0.0.1, the only one of a simulated world */
export function dial<Server extends Listener>(client: SimProcess, url: URL, dialing: Dialing<Server>): void {
  if (url.hostname !== "127.0.0.1") {
    const error = new Error(`${client.name} dialled ${url.host}, but a simulated run has only 127.0.0.1.`);
    reportUncaught(error);
    throw error;
  }
  const { world } = client;
  new Pipe(client, world.kernel).send(() => {
    if (!client.isAlive || dialing.isAbandoned()) return;
    const listener = listenersOf(world).get(Number(url.port));
    if (listener === undefined) return new Pipe(world.kernel, client).send(() => dialing.refused());
    const ends = End.pair(client, listener.process);
    listener.accepted(ends[1]);
    dialing.connected(ends, listener as Server);
  });
}
