import { eventually } from "../../../../test/support/eventually.ts";
import type { ConnectLocks, LockClient } from "../../clients/lock-client.ts";

/** The interval between attempts, and so the resolution of the measurement. */
const INTERVAL_MS = 10;
/** The timeout of an attempt, after which its connection is closed. */
const ATTEMPT_MS = 2_000;

/**
 * An open-loop probe: it starts attempts at a fixed interval, round-robin over the nodes, without knowing the leader.
 * Gaps between successes therefore reflect the cluster, not a client's timeouts and retries.
 */
export class Probe implements Disposable {
  /** When each pair succeeded, ascending, in ms of `performance.now()`. */
  readonly successes: number[] = [];
  private readonly idle: LockClient[][];
  private readonly timer: Timer;
  /** A failed attempt may leave its lock held, so each probe has its own names. */
  private readonly name = crypto.randomUUID();
  private attempts = 0;
  private stopped = false;

  constructor(
    private readonly ports: readonly number[],
    private readonly connect: ConnectLocks,
  ) {
    this.idle = ports.map(() => []);
    this.timer = setInterval(() => void this.attempt(), INTERVAL_MS);
  }

  [Symbol.dispose](): void {
    this.stopped = true;
    clearInterval(this.timer);
    for (const clients of this.idle) for (const client of clients) client.close();
  }

  /** Waits until `count` pairs have succeeded within the last `withinMs`. */
  async untilSteady(count: number, withinMs: number): Promise<void> {
    const isSteady = (): boolean => performance.now() - (this.successes.at(-count) ?? -Infinity) <= withinMs;
    await eventually(isSteady, { intervalMs: INTERVAL_MS, what: `${count} lock pairs within ${withinMs} ms` });
  }

  private async attempt(): Promise<void> {
    const number = this.attempts++;
    const index = number % this.ports.length;
    let client: LockClient | undefined;
    let late = false;
    const giveUp = setTimeout(() => {
      late = true;
      client?.close();
    }, ATTEMPT_MS);
    try {
      client = this.idle[index]?.pop() ?? (await this.connect(this.ports[index] ?? 0));
      if (late || this.stopped) throw new Error("attempt abandoned");
      await client.pair(`${this.name}-${number}`);
      this.successes.push(performance.now());
      if (this.stopped) client.close();
      else this.idle[index]?.push(client);
    } catch {
      client?.close();
    } finally {
      clearTimeout(giveUp);
    }
  }
}

/**
 * The longest gap between successes that ends after `fromMs`. A gap that is still open ends at `untilMs`.
 *
 * @param successes times in ascending order
 */
export function longestGapMs(successes: readonly number[], fromMs: number, untilMs: number): number {
  let longest = 0;
  let previous = fromMs;
  for (const at of successes) {
    if (at > untilMs) break;
    if (at > fromMs) longest = Math.max(longest, at - previous);
    previous = at;
  }
  return Math.max(longest, untilMs - previous);
}
