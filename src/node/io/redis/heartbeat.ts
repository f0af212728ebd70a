import type { Redis } from "ioredis";

/**
 * Pings Redis and closes the connection on a timeout, which fails all commands in flight. Redis replies in order, so
 * one ping acts as a timeout for every earlier command.
 */
export class Heartbeat {
  private timer: ReturnType<typeof setInterval> | undefined;
  private requestedAtMs: number | undefined;

  constructor(
    private readonly redis: Redis,
    private readonly timings: { readonly beatMs: number; readonly silenceMs: number },
  ) {
    redis.on("close", () => (this.requestedAtMs = undefined));
  }

  start(): void {
    this.timer = setInterval(() => this.beat(), this.timings.beatMs);
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private beat(): void {
    const nowMs = performance.now();
    if (this.requestedAtMs !== undefined) {
      if (nowMs - this.requestedAtMs <= this.timings.silenceMs) return;
      // Restart the timeout, because closing takes a moment.
      this.requestedAtMs = nowMs;
      this.redis.disconnect(true);
      return;
    }
    if (this.redis.status !== "ready") return;
    this.requestedAtMs = nowMs;
    const answered = (): void => void (this.requestedAtMs = undefined);
    this.redis.ping().then(answered, answered);
  }
}
