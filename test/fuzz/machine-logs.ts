/* Valid logs for both state machines, at each feature level. */
import { capability, FEATURE_LEVEL } from "../../src/core/kernel/feature-level.ts";
import {
  CORRECTIONS_LEVEL,
  LEVEL_0_2,
  LEVEL_0_4,
  LEVEL_0_5,
  LEVEL_0_6,
  LEVEL_0_7,
  SQS_LEVEL,
  WORKER_LEVEL,
} from "../support/levels.ts";
import { Prng } from "../../src/core/kernel/prng.ts";
import type { AccessChange, AccessToken } from "../../src/core/control/access/table.ts";
import type { ControlCommand } from "../../src/core/control/types.ts";
import type { MachineEntry } from "../../src/core/machine/types.ts";
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import { adminToken } from "../../src/node/server/plumbing/access/secret.ts";
import {
  BOUNDS_COMMANDS,
  COMMANDS,
  MOVE_COMMANDS,
  RECEIVE_SQS,
  REPAIR_COMMANDS,
  SET_JOB_BOUND,
  SQS_COMMANDS,
} from "../support/queues/queue-commands.ts";
import { EffectSender } from "../../src/sim/workloads/effect-sender.ts";
import { JobClient } from "../../src/sim/workloads/job-client.ts";
import { StoreClient } from "../../src/sim/workloads/store-client.ts";
import { WorkerClient } from "../../src/sim/workloads/worker-client.ts";
import { type RandomEntry, randomLog, encodeEntry } from "../unit/core/locks/random-log.ts";
import { Harness, message, small, subscribing } from "../unit/core/queue/harness.ts";
import { pushCommand, type QueueDelivery, queueCommand } from "./random-queue-command.ts";
import { topicCommand } from "./random-topic-command.ts";

const LENGTH = 40;
/** Every level once, and the newest three again with other seeds. */
export const LEVELS = [
  ...Array.from({ length: FEATURE_LEVEL }, (_, i) => i + 1),
  ...[2, 1, 0, 0, 0].map((back) => FEATURE_LEVEL - back),
];
/** Short logs must reach the paging of messages. */
export const SMALL_QUEUES = {
  maxHotMessages: 4,
  pageMessages: 2,
  pageBytes: 64,
  maxHotBytes: 16,
  minPagedBodyBytes: 2,
};
export const QUEUE_LIMITS = { ...small, ...SMALL_QUEUES };
/** Short logs must split blocks of keys, and need several steps to expire them. */
export const SMALL_STORES = { keyBlockBytes: 8, maxStoreStep: 2 };
export const STORE_LIMITS = { ...QUEUE_LIMITS, ...SMALL_STORES };

const admin = adminToken({ id: "0123456789ab", hash: "5".repeat(64) }, 1e12);
export const TOKENS: readonly AccessToken[] = [
  admin,
  { ...admin, id: "ba9876543210", role: "writer", allow: ["locks:billing.*", "ledger:*"], rate: 50, expiresAtMs: 2e12 },
];
const ACCESS_CHANGES: readonly AccessChange[] = [
  { kind: "adopt", token: admin },
  { kind: "create", token: TOKENS[1]! },
  { kind: "revoke", id: admin.id },
  { kind: "confirm", revision: 3 },
];

export function lockLog(level: number, seed: number, length: number = LENGTH): MachineEntry[] {
  const leaseTimeMs = 1_000;
  const commands: ControlCommand[] = [
    { type: "registerIngress", node: "node3" },
    ...["s0", "s1"].map((session) => ({ type: "openSession" as const, session, ttlMs: 5_000 })),
    ...(level >= LEVEL_0_2 ? ACCESS_CHANGES : []).map((change) => ({ type: "access" as const, change })),
  ];
  const log: RandomEntry[] = [
    { kind: "feature", leaseTimeMs, level },
    { kind: "roster", leaseTimeMs, changes: [1, 2].map((node) => ({ type: "join", node, identity: 5 })) },
    ...commands.map((command, i): RandomEntry => ({
      kind: "command",
      leaseTimeMs,
      envelope: { ingress: 3, sequence: i + 1, floor: 1, idempotencyKey: undefined, command },
    })),
    ...randomLog(seed, length),
  ];
  return log.map((entry, i) => encodeEntry(entry, i + 1));
}

export function queueRun(level: number, seed: number, length: number = LENGTH): Harness {
  const random = new Prng(seed);
  const harness = new Harness(QUEUE_LIMITS, 7, level);
  const receipts: QueueDelivery[] = [];
  const ask = (command: ShardCommand, queue: string): void => {
    const result = harness.ask(command, random.chance(0.1) ? `key-${random.int(3)}` : undefined);
    if (result?.type === "received") receipts.push(...result.messages.map((each) => ({ ...each, queue })));
  };
  harness.publish("a", ..."12345678".split(""));
  if (level >= SQS_LEVEL) {
    // A record, and a run in flight.
    harness.publish("a", ...["x", "y", "z"].map((body) => message(body, { groupKey: "g0", priority: 9 })));
    for (const command of SQS_COMMANDS.slice(0, 2)) ask({ ...command, queue: "a" } as ShardCommand, "a");
  }
  const fixed = [
    ...COMMANDS.slice(1),
    ...(level >= SQS_LEVEL ? SQS_COMMANDS : []),
    ...(level >= LEVEL_0_4 ? MOVE_COMMANDS : []),
    ...(level >= LEVEL_0_5 ? [...BOUNDS_COMMANDS, RECEIVE_SQS] : []),
    ...(level >= LEVEL_0_6 ? [SET_JOB_BOUND] : []),
    ...(level >= capability.messageRepairs ? REPAIR_COMMANDS : []),
  ];
  while (harness.index < length) {
    const isFixed = level >= CORRECTIONS_LEVEL && random.chance(0.2);
    const command = isFixed
      ? { ...random.pick(fixed), queue: "a" }
      : queueCommand(random, harness.sequence, harness.nowMs, receipts, level);
    const queue = "queue" in command ? command.queue : "a";
    const dice = level >= LEVEL_0_2 ? random.int(5) : -1;
    if (dice === 0) {
      const held = random.chance(0.3) ? receipts.slice(-2) : undefined;
      const report =
        level >= WORKER_LEVEL ? { name: "wörker", capacity: 4, isStopping: random.chance(0.2) } : undefined;
      const request = { queue, epoch: 1 + random.int(2), max: 2, waitMs: 500, acks: receipts.slice(-1), held };
      ask(subscribing({ ...request, visibilityMs: report === undefined ? undefined : 100, report }), queue);
    } else if (dice === 1 && (command.type === "publish" || command.type === "settle")) {
      ask({ type: "numbered", id: { client: 9, sequence: 1 + random.int(4), floor: 1 }, command }, queue);
    } else ask(command, queue);
    if (level >= LEVEL_0_7 && random.chance(0.3))
      ask(pushCommand(random, harness.machine.queues.pushView("a")?.version, receipts), "a");
    if (random.chance(0.15)) harness.pass(random.int(300));
  }
  return harness;
}

export function jobRun(seed: number): Harness {
  const harness = new Harness(QUEUE_LIMITS);
  const client = new JobClient(1, new Prng(seed), () => harness.nowMs);
  while (harness.index < LENGTH) {
    const request = client.next();
    client.learn(request, harness.ask(request)!);
    if (harness.index % 8 === 0) harness.pass(100);
  }
  return harness;
}

export function topicRun(seed: number, length: number = LENGTH): Harness {
  const random = new Prng(seed);
  const harness = new Harness(QUEUE_LIMITS);
  while (harness.index < length) {
    const command = topicCommand(random, harness.machine.topics, harness.nowMs);
    const id = { client: 9, sequence: 1 + random.int(4), floor: 1 };
    const isNumbered = (command.type === "publishEvents" || command.type === "subscribeQueue") && random.chance(0.1);
    harness.ask(isNumbered ? { type: "numbered", id, command } : command);
    if (random.chance(0.15)) harness.pass(random.int(2_000));
  }
  return harness;
}

/** A worker that commits transactions, and a sender of their effects. */
export function storeRun(seed: number, length: number = LENGTH): Harness {
  const random = new Prng(seed);
  const harness = new Harness(STORE_LIMITS);
  const deps = { random, wallMs: () => 1_800_000_000_000 + harness.nowMs, replica: () => harness.machine };
  const application = new StoreClient(1, new WorkerClient(1, random), deps);
  const sender = new EffectSender(2, deps);
  while (harness.index < length) {
    const client = random.chance(0.75) ? application : sender;
    const command = client.next();
    const result = command && harness.ask(command);
    if (command !== undefined && result !== undefined) client.learn(command, result);
    if (random.chance(0.1)) harness.pass(random.int(300));
  }
  return harness;
}
