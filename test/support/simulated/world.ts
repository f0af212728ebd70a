import { AsyncLocalStorage } from "node:async_hooks";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { Scheduler, type SimEvent } from "../../../src/sim/scheduler.ts";

/** The date at which every run begins. */
const EPOCH_MS = 1_800_000_000_000;
/** How long the driver waits in real time for a program that has no event left, and so may wait for a real file. */
const STUCK_MS = 20_000;

/** Read before `globals.ts` replaces them. */
const { setImmediate: realImmediate, setTimeout: realTimeout, clearTimeout: realClear } = globalThis;

/** Follows each promise and callback, so code always runs as the process that began it. */
const contexts = new AsyncLocalStorage<SimProcess>();

/** The process whose code runs now. Undefined outside a simulation. */
export function currentProcess(): SimProcess | undefined {
  return contexts.getStore();
}

export interface ProcessClock {
  readonly monotonicMs: () => number;
  readonly wallMs: () => number;
}

export interface Event extends SimEvent {
  /** Real work that must end before the event runs. Virtual time stands still meanwhile. */
  readonly awaits?: Promise<unknown> | undefined;
}

/** One process of a world. Its code runs only from its own events, so holding them pauses it, and dropping them kills it. */
export class SimProcess {
  isAlive = true;
  isPaused = false;
  /** While true, nothing passes between this process and the other ends of its connections. */
  isCutOff = false;
  /** The operating system calls these when the process ends. */
  readonly onEnd = new Set<() => void>();
  /** Called once, when a cut ends. */
  readonly onReconnect: (() => void)[] = [];
  private readonly backlog: Event[] = [];

  constructor(
    readonly world: World,
    readonly pid: number,
    readonly name: string,
    readonly clock: ProcessClock,
  ) {}

  after(delayMs: number, run: () => void, awaits?: Promise<unknown>): Event {
    return this.at(this.world.scheduler.nowMs + delayMs, run, awaits);
  }

  at(atMs: number, run: () => void, awaits?: Promise<unknown>): Event {
    const event = { atMs, order: 0, node: this.pid, run, heapIndex: -1, awaits };
    this.world.scheduler.again(event);
    return event;
  }

  cancel(event: Event): void {
    this.world.scheduler.cancel(event);
    const at = this.backlog.indexOf(event);
    if (at >= 0) this.backlog.splice(at, 1);
  }

  postpone(event: Event): void {
    this.backlog.push(event);
  }

  resume(): void {
    this.isPaused = false;
    for (const event of this.backlog.splice(0)) this.world.scheduler.again(event);
  }

  reconnect(): void {
    this.isCutOff = false;
    for (const listener of this.onReconnect.splice(0)) listener();
  }

  end(): void {
    this.isAlive = false;
    this.backlog.length = 0;
    for (const listener of this.onEnd) listener();
    this.onEnd.clear();
  }
}

/**
 * Processes that share one thread and one virtual time. The seed decides every delay and every random number, so a run
 * repeats exactly. It needs the globals that `globals.ts` installs.
 */
export class World {
  readonly scheduler = new Scheduler();
  readonly random: Prng;
  /** The true time. */
  readonly clock: ProcessClock = {
    monotonicMs: () => this.scheduler.nowMs,
    wallMs: () => EPOCH_MS + Math.floor(this.scheduler.nowMs),
  };
  /** Stands for the operating systems, which no fault pauses. */
  readonly kernel: SimProcess;
  private readonly processes: SimProcess[] = [];
  private serial = 0;

  constructor(seed: number) {
    this.random = new Prng(seed);
    this.kernel = this.spawn("kernel");
  }

  spawn(name: string, clock: ProcessClock = this.clock): SimProcess {
    const process = new SimProcess(this, this.processes.length, name, clock);
    this.processes.push(process);
    return process;
  }

  /** A number that this world has not given out before, for ports. */
  nextSerial(): number {
    return ++this.serial;
  }

  /** Draws a delay. */
  between(minMs: number, maxMs: number): number {
    return minMs + (maxMs - minMs) * this.random.next();
  }

  /**
   * Runs `main` as a process of its own, and the world until `main` has ended.
   *
   * After each event, the driver waits for one turn of the real event loop. All promises and ticks that the event began
   * have then run. Running only the microtasks would leave Node's streams and BullMQ hanging.
   */
  async run<Result>(main: () => Promise<Result>): Promise<Result> {
    let isOver = false;
    const result = contexts.run(this.spawn("test"), async () => main());
    const over = result.catch(() => {}).then(() => void (isOver = true));
    for (await realTurn(); !isOver; await realTurn()) {
      const event = this.nextEvent();
      if (event === undefined) await unlessStuck(over);
      else {
        if (event.awaits !== undefined) await event.awaits.catch(() => {});
        contexts.run(this.processes[event.node] as SimProcess, runReporting, event.run);
      }
    }
    return result;
  }

  private nextEvent(): Event | undefined {
    for (let event = this.scheduler.next(); event !== undefined; event = this.scheduler.next()) {
      const process = this.processes[event.node] as SimProcess;
      if (!process.isAlive) continue;
      if (!process.isPaused) return event;
      process.postpone(event);
    }
    return undefined;
  }
}

function realTurn(): Promise<void> {
  return new Promise((resolve) => realImmediate(resolve));
}

function runReporting(run: () => void): void {
  try {
    run();
  } catch (error) {
    reportUncaught(error);
  }
}

/** Fails the test or the torture run, as an exception in a real callback would. The caller cannot swallow it. */
export function reportUncaught(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}

async function unlessStuck(over: Promise<void>): Promise<void> {
  const { promise, reject } = Promise.withResolvers<void>();
  const timer = realTimeout(() => reject(new Error("The simulated program waits, but no event is left.")), STUCK_MS);
  await Promise.race([over, promise]).finally(() => realClear(timer));
}
