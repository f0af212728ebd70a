/**
 * `bun test/support/recorded-logs.ts NAME` records a release's state machine logs and state hashes in test/recorded.
 * Later releases must compute the same hashes, because both versions apply the same entries during a rolling upgrade.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { limits } from "../../src/kernel/limits.ts";
import { Prng } from "../../src/kernel/prng.ts";
import { LockMachine } from "../../src/locks/lock-machine.ts";
import type { MachineEntry } from "../../src/machine/types.ts";
import { encodeCommand } from "../../src/queue/codec.ts";
import type { DeliveryId, QueueCommand } from "../../src/queue/commands.ts";
import { QueueMachine } from "../../src/queue/queue-machine.ts";
import type { NewMessage, Settlement } from "../../src/queue/types.ts";
import { encodeEntry, randomLog } from "../unit/locks/random-log.ts";
import { projectRoot } from "./source-files.ts";

export interface RecordedLog {
  readonly machine: "locks" | "queues";
  /** Limits of the machine that differ from the release's own. */
  readonly limits: Partial<Record<keyof typeof limits, number>>;
  /** Kind, lease time in ms, payload in base64. The first entry has index 1. */
  readonly entries: readonly (readonly [kind: MachineEntry["kind"], leaseTimeMs: number, payload: string])[];
  /** The state hash after every `HASH_EVERY` entries. */
  readonly hashes: readonly number[];
}

export const HASH_EVERY = 25;

const pathOf = (name: string) => join(projectRoot, "test/recorded", `${name}-logs.json.gz`);

export function readLogs(name: string): readonly RecordedLog[] {
  return JSON.parse(new TextDecoder().decode(Bun.gunzipSync(readFileSync(pathOf(name))))) as RecordedLog[];
}

/** Applies the log to a machine of this release. */
export function hashesOf(log: Omit<RecordedLog, "hashes">): number[] {
  const bounds = { ...limits, ...log.limits } as typeof limits;
  const machine = log.machine === "locks" ? new LockMachine(bounds) : new QueueMachine(bounds);
  const hashes: number[] = [];
  for (const [i, [kind, leaseTimeMs, payload]] of log.entries.entries()) {
    machine.apply({ index: i + 1, kind, leaseTimeMs, payload: Buffer.from(payload, "base64") }, () => {});
    if ((i + 1) % HASH_EVERY === 0) hashes.push(machine.stateHash());
  }
  return hashes;
}

type Entries = RecordedLog["entries"];

function lockEntries(seed: number, length: number): Entries {
  return randomLog(seed, length).map((entry, i) => {
    const { kind, leaseTimeMs, payload } = encodeEntry(entry, i + 1);
    return [kind, leaseTimeMs, Buffer.from(payload).toString("base64")];
  });
}

/** Generates commands of every type. Few queues, few ids and short times make the commands interact. */
function queueEntries(seed: number, length: number): Entries {
  const random = new Prng(seed);
  const machine = new QueueMachine({ ...limits, ...SMALL_QUEUES });
  const entries: [MachineEntry["kind"], number, string][] = [];
  const receipts: Given[] = [];
  /** The queue of each receive, by sequence number. */
  const receivers = new Map<number, string>();
  let leaseTimeMs = 1_000;
  let sequence = 0;
  const push = (kind: MachineEntry["kind"], payload: Uint8Array): void => {
    entries.push([kind, leaseTimeMs, Buffer.from(payload).toString("base64")]);
    machine.apply({ index: entries.length, kind, leaseTimeMs, payload }, ({ sequence: operation, result }) => {
      const queue = receivers.get(operation) ?? "";
      if (result?.type === "received") receipts.push(...result.messages.map((each) => ({ ...each, queue })));
    });
  };
  const propose = (command: QueueCommand): void => {
    const idempotencyKey = random.chance(0.1) ? `key-${random.int(9)}` : undefined;
    const floor = Math.max(1, sequence - 40);
    if (command.type === "receive") receivers.set(sequence + 1, command.queue);
    push("command", encodeCommand({ ingress: 7, sequence: ++sequence, floor, idempotencyKey, command }));
  };
  propose({ type: "registerIngress", node: "node1" });
  while (entries.length < length) {
    leaseTimeMs += random.int(30);
    if (random.chance(0.15)) {
      leaseTimeMs += random.int(200);
      push("time", new Uint8Array(0));
    } else propose(queueCommand(random, sequence, leaseTimeMs, receipts));
  }
  return entries;
}

export interface Given extends DeliveryId {
  readonly queue: string;
}

const SMALL_QUEUES = { maxHotMessages: 20, pageMessages: 4, pageBytes: 64, maxReceiveBytes: 40 };

export function queueCommand(random: Prng, sequence: number, nowMs: number, receipts: readonly Given[]): QueueCommand {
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
    const ids = latest.filter((each) => each.queue === from && random.chance(0.4)).map(idOf);
    if (ids.length === 0) ids.push(idOf(random.pick(latest)));
    if (random.chance(0.1)) return { type: "giveBack", queue: from, receipts: ids };
    return { type: "settle", queue: from, receipts: ids, settlement: randomSettlement(random) };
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
    return { type: "setSchedule", queue, wallMs, schedule: { id, cron: "* * * * *", zone: "UTC", missed, message } };
  }
  if (draw < 95) return { type: "removeSchedule", queue, id };
  return { type: "fireSchedule", queue, id, instantMs: wallMs - random.int(300) };
}

function idOf({ message, attempt, nonce }: DeliveryId): DeliveryId {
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

function randomSettlement(random: Prng): Settlement {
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

if (import.meta.main) {
  const [name = ""] = process.argv.slice(2);
  const tight = { maxHolds: 9, maxWaiters: 12, maxIdempotencyKeys: 9, maxExpiriesPerEntry: 3 };
  const logs = [
    { machine: "locks", limits: {}, entries: lockEntries(1, 3_000) },
    { machine: "locks", limits: tight, entries: lockEntries(2, 1_500) },
    { machine: "queues", limits: SMALL_QUEUES, entries: queueEntries(3, 3_000) },
    { machine: "queues", limits: { ...SMALL_QUEUES, maxExpiriesPerEntry: 3 }, entries: queueEntries(4, 1_500) },
  ] as const;
  const recorded = logs.map((log) => ({ ...log, hashes: hashesOf(log) }));
  writeFileSync(pathOf(name), Bun.gzipSync(JSON.stringify(recorded), { level: 9 }));
}
