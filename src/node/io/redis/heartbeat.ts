import type { Redis } from "ioredis";

/**
 * Pings Redis and closes the connection on a timeout, which fails all commands in flight. Redis replies in order, so
 * one ping acts as a timeout for every earlier command.
 */
export class Heartbeat {
  private timer: ReturnType<typeof setInterval> | undefined;
  private askedAtMs: number | undefined;

  constructor(
    private readonly redis: Redis,
    private readonly timings: { readonly beatMs: number; readonly silenceMs: number },
  ) {
    redis.on("close", () => (this.askedAtMs = undefined));
  }

  start(): void {
    this.timer = setInterval(() => this.beat(), this.timings.beatMs);
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private beat(): void {
    const nowMs = performance.now();
    if (this.askedAtMs !== undefined) {
      if (nowMs - this.askedAtMs <= this.timings.silenceMs) return;
      // Restart the timeout, because closing takes a moment.
      this.askedAtMs = nowMs;
      this.redis.disconnect(true);
      return;
    }
    if (this.redis.status !== "ready") return;
    this.askedAtMs = nowMs;
    const answered = (): void => void (this.askedAtMs = undefined);
    this.redis.ping().then(answered, answered);
  }
}
