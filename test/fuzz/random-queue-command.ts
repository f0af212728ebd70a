import { WORKER_LEVEL } from "../support/levels.ts";
import type { Prng } from "../../src/core/kernel/prng.ts";
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import type { DeliveryId } from "../../src/core/queue/fields.ts";
import type { NewMessage, Settlement } from "../../src/core/queue/types.ts";

export interface QueueDelivery extends DeliveryId {
  readonly queue: string;
}

/** Few queues, few ids and short times make the commands interact. */
export function queueCommand(
  random: Prng,
  sequence: number,
  nowMs: number,
  receipts: readonly QueueDelivery[],
  level: number,
): ShardCommand {
  const queue = random.pick(["a", "b", "c"]);
  const wallMs = 1_700_000_000_000 + nowMs;
  const draw = random.int(100);
  if (draw < 30) {
    const messages = Array.from({ length: 1 + random.int(5) }, () => randomMessage(random));
    return { type: "publish", queue, wallMs, messages };
  }
  if (draw < 55) {
    const visibilityMs = random.chance(0.6) ? 100 + random.int(400) : undefined;
    const waitMs = random.chance(0.5) ? 0 : random.int(500);
    return { type: "receive", queue, max: 1 + random.int(4), waitMs, visibilityMs, nonce: random.int(2 ** 31) };
  }
  const latest = receipts.slice(-12);
  if (draw < 76 && latest.length > 0) {
    const { queue: from } = random.pick(latest);
    const ids = latest.filter((each) => each.queue === from && random.chance(0.4)).map(toDeliveryId);
    if (ids.length === 0) ids.push(toDeliveryId(random.pick(latest)));
    if (random.chance(0.1)) return { type: "giveBack", queue: from, receipts: ids };
    return { type: "settle", queue: from, receipts: ids, settlement: randomSettlement(random, level) };
  }
  if (draw < 80) return { type: "cancel", ingress: 7, sequence: Math.max(1, sequence - random.int(5)) };
  if (draw < 84) return { type: "configure", queue, changes: randomSettings(random) };
  if (draw < 87) return { type: "pause", queue, paused: random.chance(0.3) };
  if (draw < 89) return { type: "purge", queue, part: random.chance(0.5) ? "live" : "dead" };
  if (draw < 92) return { type: "redrive", queue, max: 1 + random.int(5) };
  const id = `s${random.int(3)}`;
  if (draw < 94) {
    const { dedupeId: _, ...message } = randomMessage(random);
    const missed = random.chance(0.5) ? "once" : "skip";
    const schedule = { id, cron: "* * * * *", zone: "UTC", missed, message } as const;
    const skips = level >= WORKER_LEVEL && random.chance(0.5);
    return { type: "setSchedule", queue, wallMs, schedule: skips ? { ...schedule, overlap: "skip" } : schedule };
  }
  if (draw < 95) return { type: "removeSchedule", queue, id };
  return { type: "fireSchedule", queue, id, instantMs: wallMs - random.int(300) };
}

/** A command of the push of queue "a". @param version undefined if the queue has no push */
export function pushCommand(
  random: Prng,
  version: number | undefined,
  receipts: readonly QueueDelivery[],
): ShardCommand {
  const queue = "a";
  if (version === undefined || random.chance(0.05)) {
    const limits = { concurrency: 1 + random.int(6), timeoutMs: 100 };
    const target = { url: "http://a/", secret: "s", previousSecret: undefined, headers: [], ...limits };
    return { type: "setPush", queue, wallMs: 1, target, freeMisses: random.int(3) };
  }
  const latest = receipts.filter((each) => each.queue === queue).slice(-4);
  if (latest.length === 0 || random.chance(0.4)) {
    const tried = random.chance(0.5) ? [] : latest.map(({ message }) => message);
    return { type: "takePush", queue, version, max: 1 + random.int(4), nonce: random.int(2 ** 31), tried };
  }
  const receipt = toDeliveryId(random.pick(latest));
  const reason = random.chance(0.2) ? "late" : undefined;
  return { type: "missPush", queue, receipt, misses: 1 + random.int(5), delayMs: random.pick([0, 0, 50]), reason };
}

function toDeliveryId({ message, attempt, nonce }: DeliveryId): DeliveryId {
  return { message, attempt, nonce };
}

function randomMessage(random: Prng): NewMessage {
  return {
    body: new TextEncoder().encode(`${random.int(1_000)}`.repeat(1 + random.int(3))),
    delayMs: random.chance(0.2) ? 1 + random.int(400) : 0,
    priority: random.chance(0.3) ? random.int(10) : 0,
    dedupeId: random.chance(0.25) ? `d${random.int(6)}` : undefined,
    groupKey: random.chance(0.4) ? `g${random.int(3)}` : undefined,
    expiresMs: random.chance(0.15) ? 50 + random.int(600) : 0,
  };
}

function randomSettlement(random: Prng, level: number): Settlement {
  if (level >= WORKER_LEVEL && random.chance(0.1)) return { type: "deadLetter", reason: "hopeless" };
  const draw = random.int(10);
  if (draw < 5) return { type: "ack" };
  if (draw < 7) return { type: "extend", visibilityMs: 100 + random.int(300) };
  return { type: "nack", delayMs: random.chance(0.5) ? random.int(200) : undefined };
}

function randomSettings(random: Prng) {
  return {
    ...(random.chance(0.4) && { visibilityMs: 100 + random.int(300) }),
    ...(random.chance(0.5) && { maxDeliveries: random.int(4) }),
    ...(random.chance(0.5) && { backoffMs: random.int(100) }),
    ...(random.chance(0.4) && { maxInFlight: random.int(4) }),
    ...(random.chance(0.4) && { expiresMs: random.chance(0.5) ? 0 : 300 }),
    ...(random.chance(0.4) && { dedupeWindowMs: random.int(300) }),
    ...(random.chance(0.4) && { rateLimit: random.int(6), rateIntervalMs: 100 + random.int(300) }),
  };
}
