import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { loop } from "../clients/closed-loop.ts";
import { HOST } from "../servers/loopback.ts";
import { OUTSTANDING } from "../workloads/messages/pass.ts";
import { connectTo } from "./mufakat.ts";
import type { Run, Servers } from "./setups.ts";

const KEYS = 10_000;
/** No key reaches it, because rate-limiter-flexible reports a refusal by throwing, which would slow it down. */
const RATE = { limit: 1_000_000, windowMs: 60_000 };

function takes(take: (key: string) => Promise<unknown>): Run {
  let count = 0;
  return (seconds) => loop(OUTSTANDING, seconds, () => take(`user-${count++ % KEYS}`));
}

export function onMufakat({ ports }: Servers): Run {
  const limit = connectTo(ports).rateLimit("bench", RATE);
  return takes((key) => limit.take(key));
}

export function onRedis({ ports: [port = 0] }: Servers): Run {
  const storeClient = new Redis({ host: HOST, port, enableAutoPipelining: true });
  const limiter = new RateLimiterRedis({ storeClient, points: RATE.limit, duration: RATE.windowMs / 1000 });
  return takes((key) => limiter.consume(key));
}
