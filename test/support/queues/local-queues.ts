import { DeadLetterMover } from "../../../src/node/server/features/queues/embedded/dead-letter-mover.ts";
import { EmbeddedQueues } from "../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import { ScheduleFirer } from "../../../src/node/server/features/queues/embedded/schedule-firer.ts";
import { LocalShard } from "./local-shard.ts";

const FIRE_MS = 100;
const ignore = (): void => {};
const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };

export function localNonce(): number {
  return Math.floor(Math.random() * 2 ** 48);
}

/** The embedded backend over in-process shards. Schedules fire and dead letters move until it is closed. */
export function localQueues(count = 2): EmbeddedQueues {
  const shards = Array.from({ length: count }, (_, i) => new LocalShard(i + 1));
  const firer = new ScheduleFirer(shards, log);
  const wallMs = (): number => Date.now();
  const backend = new EmbeddedQueues({ shards, shardOf: (queue) => queue.length % count, nonce: localNonce, wallMs });
  const mover = new DeadLetterMover(shards, { backend, wallMs, hasRoom: () => true }, log);
  const firing = setInterval(() => {
    firer.tick(wallMs());
    mover.tick();
  }, FIRE_MS);
  firing.unref();
  const [first] = shards;
  const close = first!.client.close;
  first!.client.close = () => {
    clearInterval(firing);
    close();
  };
  return backend;
}
