import { sleep } from "../../../src/library/client/clock.ts";
import { type Cluster, MufakatError } from "../../../src/library/client/index.ts";
import type { Held, Lock } from "../../../src/library/client/locks/types.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { Timeline } from "./timeline.ts";
import { NODES, World } from "./world.ts";

interface Handler {
  readonly held: Held;
  /** Read once at the start, because reading `held.signal` checks the deadline. */
  readonly signal: AbortSignal;
  readonly token: number;
  readonly isShared: boolean;
  isGone: boolean;
}

/**
 * One seed: three handlers of one process compete for a lock or a permit. After every event, the checker compares what
 * each handler is told with the state machine. A healthy run has only drift, latency and a node that falls silent.
 */
export class Run {
  readonly violations = new Set<string>();
  readonly counts = { kept: 0, lost: 0, refused: 0, expiredInHandler: 0 };
  private readonly prng: Prng;
  private readonly time: Timeline;
  private readonly world: World;
  private readonly ttlMs: number;
  private readonly isSemaphore: boolean;
  private readonly handlers = new Set<Handler>();
  /** The earliest time at which a timer can have noticed the last pause. */
  private excusedUntilMs = 0;
  private readonly silentUntilMs = new Map<string, number>();
  private lossyUntilMs = 0;

  constructor(
    seed: number,
    private readonly isHealthy: boolean,
  ) {
    const prng = (this.prng = new Prng(seed));
    const [clientRate, leaderRate] = prng.pick([
      [0.99, 1.01],
      [0.99, 1.01],
      [1, 1],
      [1.01, 0.99],
    ]);
    this.time = new Timeline(prng, clientRate);
    this.world = new World(this.time, leaderRate);
    this.ttlMs = prng.pick([1_000, 1_000, 2_000, 2_000, 5_000, 20_000]);
    this.isSemaphore = prng.chance(0.2);
    this.world.delayMs = (url) => {
      if (this.time.nowMs < (this.silentUntilMs.get(url) ?? 0)) return Infinity;
      if (this.time.nowMs >= this.lossyUntilMs) return 1 + prng.int(20);
      return prng.pick([1, 1, 1, prng.int(this.ttlMs / 4), prng.int(this.ttlMs * 2), Infinity]);
    };
  }

  async finish(): Promise<this> {
    const { prng, time, ttlMs } = this;
    const sometime = (run: () => void) => time.outside(prng.int(ttlMs * 3), run);
    sometime(() => this.world.jump(100));
    sometime(() => this.silentUntilMs.set(prng.pick(NODES), Infinity));
    const faults = this.faults();
    for (let left = this.isHealthy ? 0 : 4; left > 0; left--) sometime(() => prng.pick(faults)(prng.int(ttlMs * 2)));
    const clients = [this.world.connect(), this.world.connect()];
    await time.run(Promise.all([1, 2, 3].map(() => this.compete(prng.pick(clients)))), () => this.observe());
    await time.run(Promise.all(clients.map((client) => client.close())));
    return this;
  }

  private faults(): ((ms: number) => unknown)[] {
    const { time } = this;
    const pause = (isSleep: boolean) => (ms: number) => {
      const owedMs = isSleep ? 1_015 : Math.max(2, this.excusedUntilMs - Math.max(time.nowMs, time.pausedUntilMs));
      time.pause(ms, isSleep);
      this.excusedUntilMs = time.pausedUntilMs + owedMs;
      // Sometimes the handler itself is the first to run again.
      if (this.prng.chance(0.5)) time.inClient(0, () => this.handlers.forEach((handler) => this.probe(handler)));
    };
    return [
      pause(false),
      // No clock shows a sleep during which the wall clock is set back as far, so a run has only one of the two.
      this.prng.chance(0.6) ? pause(true) : (ms) => (time.wallOffsetMs -= ms),
      (ms) => (time.wallOffsetMs += ms),
      (ms) => (time.monotonicOffsetMs += ms),
      (ms) => NODES.forEach((url) => this.silentUntilMs.set(url, time.nowMs + ms)),
      (ms) => (this.lossyUntilMs = time.nowMs + 2 * ms),
    ];
  }

  private async compete(cluster: Cluster): Promise<void> {
    const options = { ttlMs: this.ttlMs, waitMs: Infinity };
    const isShared = !this.isSemaphore && this.prng.chance(0.2);
    let handler: Handler | undefined;
    const work = async (held: Held, token = (held as Lock).fencingToken) => {
      for (const other of this.handlers) {
        if (!other.signal.aborted && !(isShared && other.isShared)) this.violations.add("two handlers");
      }
      this.handlers.add((handler = { held, signal: held.signal, token, isShared, isGone: false }));
      await sleep(this.time, this.prng.int(this.ttlMs * 2));
      this.handlers.delete(handler);
    };
    try {
      if (this.isSemaphore) await cluster.semaphore("x", 1).with(work, options);
      else if (this.prng.chance(0.8)) await cluster.withLock("x", work, { ...options, shared: isShared });
      else {
        const locks = await cluster.lockAll(["y", { name: "x", shared: isShared }], options);
        await work(locks, locks.fencingTokens["x"]);
        if (!(await locks.release())) throw locks.signal.reason;
      }
      this.counts.kept++;
      if (handler?.isGone) this.violations.add("unreported loss");
    } catch (error) {
      if (!(error instanceof MufakatError) || (handler && error.code !== "lock_lost")) throw error;
      this.counts[handler ? "lost" : "refused"]++;
    }
    if (handler?.isGone) this.counts.expiredInHandler++;
  }

  private observe(): void {
    for (const handler of this.handlers) {
      if (handler.isGone && handler.signal.aborted && this.prng.chance(0.9)) continue;
      handler.isGone ||= !this.isHeld(handler);
      if (!handler.isGone || this.time.nowMs < this.excusedUntilMs) continue;
      if (!handler.signal.aborted) this.violations.add("late signal");
      this.probe(handler);
    }
  }

  private probe({ held, isGone }: Handler): void {
    try {
      held.assertHeld();
      if (isGone) this.violations.add("wrong assertHeld");
    } catch (error) {
      if ((error as MufakatError).code !== "lock_lost") throw error;
    }
  }

  private isHeld({ held, token }: Handler): boolean {
    const { machine } = this.world;
    if (this.isSemaphore) return machine.locks.semaphore("x").holders[0]?.fencingToken === token;
    const { fencingToken, holderTimes } = machine.locks.view("x");
    return fencingToken === token && holderTimes.some(({ owner }) => owner === held.owner);
  }
}
