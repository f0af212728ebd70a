/**
 * Makes time, randomness and the network virtual for all code that runs as a `SimProcess`. Other code keeps the real ones.
 *
 * Load this before the client, which reads `setImmediate` once. Only `bun --preload` also reaches the names that a module
 * imports from `node:crypto` and `node:fs`.
 */
import { Server, Socket } from "node:net";
import { simulatedFetch, simulatedServe } from "./http.ts";
import { SimulatedWebSocket } from "./websocket.ts";
import { currentProcess, type Event, reportUncaught, type SimProcess } from "./world.ts";

/** An immediate takes up to this long. Otherwise a loop of them would hold the time still. */
const IMMEDIATE_MS = 0.05;
/** A timer fires up to this late. */
const TIMER_LATE_MS = 0.5;
/** The virtual duration of work on one of the runtime's threads. */
const THREAD_MS = 0.1;
const MAX_TIMER_MS = 2 ** 31 - 1;

type Virtual = (process: SimProcess, ...inputs: never[]) => unknown;

/** Replaces a function for simulated processes. `make` gets the real one. */
function replace(owner: object, name: string, make: (real: (...inputs: unknown[]) => unknown) => Virtual): void {
  const real = Reflect.get(owner, name) as (...inputs: unknown[]) => unknown;
  const virtual = make(real.bind(owner));
  function replaced(this: unknown, ...inputs: never[]): unknown {
    const process = currentProcess();
    return process === undefined ? Reflect.apply(real, this ?? owner, inputs) : virtual(process, ...inputs);
  }
  // `fetch.preconnect`, `hrtime.bigint` and the hooks of `promisify` are properties.
  Reflect.set(owner, name, Object.assign(replaced, real));
}

class Timer {
  private event: Event | undefined;

  constructor(
    private readonly process: SimProcess,
    private readonly delayMs: () => number,
    private readonly run: () => void,
    private readonly repeats: boolean,
  ) {
    this.refresh();
  }

  refresh(): this {
    this.close();
    this.event = this.process.after(this.delayMs(), () => {
      this.event = undefined;
      if (this.repeats) this.refresh();
      this.run();
    });
    return this;
  }

  close(): void {
    if (this.event !== undefined) this.process.cancel(this.event);
    this.event = undefined;
  }

  // A simulated process ends only when it is told to.
  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

function startTimer(process: SimProcess, ms: number, run: () => void, repeats = false): Timer {
  const wantedMs = ms >= 1 && ms <= MAX_TIMER_MS ? Math.trunc(ms) : 1;
  return new Timer(process, () => wantedMs + process.world.between(0, TIMER_LATE_MS), run, repeats);
}

function replaceTimers(): void {
  type Callback = (...inputs: unknown[]) => void;
  for (const name of ["setTimeout", "setInterval"]) {
    replace(
      globalThis,
      name,
      () =>
        (process, run: Callback, ms: number, ...inputs: unknown[]) =>
          startTimer(process, ms, () => run(...inputs), name === "setInterval"),
    );
  }
  // Immediates keep their order, so they all take the same time.
  replace(
    globalThis,
    "setImmediate",
    () =>
      (process, run: Callback, ...inputs: unknown[]) =>
        new Timer(
          process,
          () => IMMEDIATE_MS,
          () => run(...inputs),
          false,
        ),
  );
  for (const name of ["clearTimeout", "clearInterval", "clearImmediate"]) {
    replace(globalThis, name, (real) => (_, timer: unknown) => (timer instanceof Timer ? timer.close() : real(timer)));
  }
  replace(
    Bun,
    "sleep",
    () => (process, ms: number) => new Promise<void>((resolve) => startTimer(process, ms, resolve)),
  );
  replace(AbortSignal, "timeout", () => (process, ms: number) => {
    const controller = new AbortController();
    startTimer(process, ms, () => controller.abort(new DOMException("The operation timed out.", "TimeoutError")));
    return controller.signal;
  });
}

function replaceClocks(): void {
  replace(performance, "now", () => (process) => process.clock.monotonicMs());
  replace(Date, "now", () => (process) => process.clock.wallMs());
  globalThis.Date = new Proxy(Date, {
    construct: (real, inputs, target) => Reflect.construct(real, inputs.length === 0 ? [real.now()] : inputs, target),
  });
}

function replaceRandomness(): void {
  const fill = ({ world }: SimProcess, view: ArrayBufferView): ArrayBufferView => {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    for (let at = 0; at < bytes.length; at++) bytes[at] = world.random.uint32();
    return view;
  };
  const uuid = (process: SimProcess): string => {
    const hex = (fill(process, new Uint8Array(15)) as Uint8Array).toHex();
    return hex.replace(/^(.{8})(.{4})(.{3})(.{3})/, "$1-$2-4$3-8$4-");
  };
  const nodeCrypto = require("node:crypto") as object;
  replace(Math, "random", () => (process) => process.world.random.next());
  for (const owner of [crypto, nodeCrypto]) replace(owner, "randomUUID", () => uuid);
  replace(crypto, "getRandomValues", () => fill);
  replace(nodeCrypto, "randomBytes", () => (process, size: number) => fill(process, Buffer.alloc(size)));
}

/** A client's default name has both, and its length changes the size of the log's entries. */
function replaceIdentity(): void {
  const { pid } = process;
  Object.defineProperty(process, "pid", { get: () => currentProcess()?.pid ?? pid });
  replace(require("node:os") as object, "hostname", () => () => "simulated");
}

/** These really run on another thread. Their result arrives at a virtual time that does not depend on how long they took. */
function awaitThreads(): void {
  const awaited =
    (real: (...inputs: unknown[]) => unknown): Virtual =>
    (process, ...inputs) => {
      const work = real(...inputs) as Promise<unknown>;
      work.catch(() => {});
      return new Promise((resolve) => process.after(THREAD_MS, () => resolve(work), work));
    };
  for (const name of ["digest", "importKey", "sign", "verify"]) replace(crypto.subtle, name, awaited);
  // The AWS SDK looks for its configuration files.
  replace(require("node:fs/promises") as object, "readFile", awaited);
}

function replaceNetwork(): void {
  replace(globalThis, "fetch", () => simulatedFetch);
  replace(Bun, "serve", () => simulatedServe);
  globalThis.WebSocket = new Proxy(WebSocket, {
    construct(real, inputs: [string, string], target) {
      const process = currentProcess();
      return process === undefined
        ? Reflect.construct(real, inputs, target)
        : new SimulatedWebSocket(process, ...inputs);
    },
  });
  const dns = require("node:dns") as { promises: object };
  const forbidden: [owner: object, names: string[]][] = [
    [Bun, ["connect", "listen", "udpSocket", "spawn"]],
    [Socket.prototype, ["connect"]],
    [Server.prototype, ["listen"]],
    [dns, ["lookup", "resolve"]],
    [dns.promises, ["lookup", "resolve"]],
    [Bun.dns, ["lookup"]],
  ];
  for (const [owner, names] of forbidden) {
    for (const name of names) {
      replace(owner, name, () => (process) => {
        const error = new Error(
          `${process.name} called ${name}, but a simulated run has no real socket, name or process.`,
        );
        reportUncaught(error);
        throw error;
      });
    }
  }
}

replaceTimers();
replaceClocks();
replaceRandomness();
replaceIdentity();
awaitThreads();
replaceNetwork();
