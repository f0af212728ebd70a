/** Generates the logs of a recording, and applies them. The release's own code does both. */
import { CORRECTIONS_LEVEL } from "../levels.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import type { MachineEntry } from "../../../src/core/machine/types.ts";
import type * as Commands from "../../../src/core/shard/commands.ts";
import type { ShardCommand } from "../../../src/core/shard/commands.ts";
import type * as JobWorkload from "../../../src/sim/workloads/job-client.ts";
import type * as MachineLogs from "../../fuzz/machine-logs.ts";
import type * as QueueCommands from "../../fuzz/random-queue-command.ts";
import type * as LockLogs from "../../unit/core/locks/random-log.ts";
import type * as QueueHarness from "../../unit/core/queue/harness.ts";
import type * as RandomJobs from "../jobs/random-jobs.ts";
import type * as TestTable from "../jobs/test-table.ts";
import { digestOf, HASH_EVERY, type MachineCode, type RecordedLog, replay, snapshotOf } from "./recorded-logs.ts";
import { importFrom, isAtLeast, releases } from "./releases.ts";
import { scriptedLogs } from "./scripted-logs.ts";

const release = releases.at(-1)!;
const { lockLog, queueRun, topicRun, storeRun, QUEUE_LIMITS, SMALL_QUEUES, SMALL_STORES } = await importFrom<
  typeof MachineLogs
>(release, "test/fuzz/machine-logs.ts");
const { Harness } = await importFrom<typeof QueueHarness>(release, "test/unit/core/queue/harness.ts");

async function machineCode(): Promise<MachineCode> {
  const paths = ["kernel/limits", "kernel/snapshot-pages", "control/control-machine", "shard/shard-machine"];
  const modules = await Promise.all(paths.map((path) => importFrom<object>(release, `src/core/${path}.ts`)));
  return Object.assign({}, ...modules) as MachineCode;
}

/** A log of locks that ends with claims of ledger keys, of which the last comes too late. */
async function claimLog(seed: number, length: number): Promise<MachineEntry[]> {
  const { encodeEntry } = await importFrom<typeof LockLogs>(release, "test/unit/core/locks/random-log.ts");
  const log = lockLog(release.level, seed, length);
  const { leaseTimeMs } = log.at(-1)!;
  const claims = ["a", "b", "a"].map((digit, i) => ({
    type: "claimLedgerKey" as const,
    key: digit.repeat(64),
    incarnation: i + 1,
  }));
  const ingress = log.length + 1;
  const commands = [{ type: "registerIngress" as const, node: "node9" }, ...claims];
  for (const [i, command] of commands.entries()) {
    const envelope = { ingress, sequence: i + 1, floor: 1, idempotencyKey: undefined, command };
    log.push(encodeEntry({ kind: "command", leaseTimeMs, envelope }, log.length + 1));
  }
  return log;
}

async function jobLog(seed: number, length: number): Promise<MachineEntry[]> {
  const { JobClient } = await importFrom<typeof JobWorkload>(release, "src/sim/workloads/job-client.ts");
  const harness = new Harness(QUEUE_LIMITS);
  const client = new JobClient(1, new Prng(seed), () => harness.nowMs);
  while (harness.index < length) {
    const request = client.next();
    client.learn(request, harness.ask(request)!);
    if (harness.index % 8 === 0) harness.pass(100);
  }
  return harness.log;
}

/** Job commands of every type, including shares and the transfers of `moveJobs`, which the simulator's client never sends. */
async function randomJobLog(seed: number, length: number): Promise<MachineEntry[]> {
  const generator = await importFrom<typeof RandomJobs>(release, "test/support/jobs/random-jobs.ts");
  const tables = await importFrom<typeof TestTable>(release, "test/support/jobs/test-table.ts");
  const harness = new Harness(QUEUE_LIMITS);
  // The generator draws its ids from this table, which therefore gets the same commands.
  const table = new tables.TestTable();
  const random = new generator.RandomJobs(new Prng(seed), table);
  while (harness.index < length) {
    const command = random.command();
    table.attempt(command);
    harness.ask({ type: "jobs", prefix: "bull", commands: [command] });
    if (harness.index % 8 === 0) harness.pass(100);
  }
  return harness.log;
}

/** Mixes a pusher's commands with those of ordinary clients. */
async function pushLog(seed: number, length: number): Promise<MachineEntry[]> {
  const { queueCommand } = await importFrom<typeof QueueCommands>(release, "test/fuzz/random-queue-command.ts");
  const harness = new Harness(QUEUE_LIMITS);
  const random = new Prng(seed);
  const receipts: QueueCommands.QueueDelivery[] = [];
  const pushCommand = (queue: string): ShardCommand => {
    const wallMs = harness.nowMs;
    const version = harness.machine.queues.pushView(queue)?.version;
    const dice = random.int(20);
    if (version === undefined || dice === 0) {
      const secrets = { secret: "new", previousSecret: random.chance(0.5) ? "old" : undefined };
      const request = { url: "https://shop.example/hook", headers: [{ name: "x-key", value: "k" }] };
      const target = { ...request, ...secrets, concurrency: 1 + random.int(5), timeoutMs: 1_000 };
      return { type: "setPush", queue, wallMs, target };
    }
    if (dice === 1) return { type: "stopPush", queue };
    if (dice < 5) {
      const state = random.pick(["working", "throttled", "down", "failing"] as const);
      const failure = state === "working" ? undefined : { atMs: wallMs, reason: "answered 503" };
      return { type: "reportPush", queue, version, health: { state, sinceMs: wallMs, failure } };
    }
    const receipt = receipts.findLast((each) => each.queue === queue);
    if (dice < 10 && receipt !== undefined) return { type: "deferPush", queue, receipt, delayMs: 1 + random.int(500) };
    const tried = receipt !== undefined && random.chance(0.3) ? [receipt.message] : [];
    return { type: "takePush", queue, version, max: 1 + random.int(3), nonce: random.int(2 ** 31), tried };
  };
  while (harness.index < length) {
    const command = random.chance(0.4)
      ? pushCommand(random.pick(["a", "b"]))
      : queueCommand(random, harness.sequence, harness.nowMs, receipts, release.level);
    const result = harness.ask(command);
    if (result?.type === "received" && "queue" in command) {
      receipts.push(...result.messages.map((each) => ({ ...each, queue: command.queue })));
    }
    if (random.chance(0.15)) harness.pass(random.int(1_000));
  }
  // The last snapshot must have a push in the state `failing`.
  harness.ask(pushCommand("c"));
  const health = { state: "failing", sinceMs: 1, failure: { atMs: 1, reason: "answered 500" } } as const;
  harness.ask({ type: "reportPush", queue: "c", version: harness.machine.queues.pushView("c")!.version, health });
  return harness.log;
}

/** Appends `point` entries, enough for one more state hash. In the middle, they would shift the indexes that commands name. */
function withPoints(log: readonly MachineEntry[]): MachineEntry[] {
  const { index, leaseTimeMs } = log.at(-1)!;
  const point = { kind: "point", leaseTimeMs, payload: new Uint8Array() } as const;
  return [...log, ...Array.from({ length: HASH_EVERY }, (_, i) => ({ ...point, index: index + 1 + i }))];
}

/** @throws unless the logs have every type of command that the release's shards know */
async function demandEveryCommand(logs: readonly RecordedLog[]): Promise<void> {
  const { shardCommands } = await importFrom<typeof Commands>(release, "src/core/shard/commands.ts");
  const missing = new Set(Object.keys(shardCommands.traits));
  for (const { entries } of logs.filter(({ machine }) => machine === "queues")) {
    for (const [kind, , payload] of entries) {
      if (kind === "command") missing.delete(shardCommands.decode(Uint8Array.fromBase64(payload)).command.type);
    }
  }
  if (missing.size > 0) throw new Error(`No log has these commands: ${[...missing].join(", ")}`);
}

export async function recordLogs(): Promise<RecordedLog[]> {
  const code = await machineCode();
  const recorded = (name: string, machine: RecordedLog["machine"], limits: object, log: MachineEntry[]) => {
    const entries = log.map(({ kind, leaseTimeMs, payload }) => [kind, leaseTimeMs, payload.toBase64()] as const);
    const { hashes, machine: replayed } = replay({ machine, limits, entries }, code);
    return { name, machine, limits, entries, hashes, snapshotDigest: digestOf(snapshotOf(replayed, code)) };
  };
  const ofShard = (name: string, log: MachineEntry[]) => recorded(name, "queues", SMALL_QUEUES, log);
  const tight = { maxHolds: 9, maxWaiters: 12, maxIdempotencyKeys: 9, maxExpiriesPerEntry: 3 };
  const logs = [
    recorded("locks", "locks", {}, withPoints(await claimLog(1, 3_000))),
    recorded("locks at their limits", "locks", tight, lockLog(release.level, 2, 1_500)),
    // This log includes the commands of SQS, of push and of bounds, also that of job queues.
    ofShard("queues", queueRun(release.level, 3, 3_000).log),
    ofShard("queues at an old level", queueRun(CORRECTIONS_LEVEL, 4, 1_500).log),
    ofShard("jobs", await jobLog(5, 3_000)),
    ofShard("unusual jobs", await randomJobLog(6, 1_500)),
    ofShard("pushes", await pushLog(7, 1_500)),
    ofShard("topics", topicRun(8, 1_500).log),
    ...scriptedLogs().map(([name, log]) => ofShard(name, withPoints(log))),
  ];
  if (isAtLeast(release, "0.8.0")) {
    logs.push(recorded("stores", "queues", { ...SMALL_QUEUES, ...SMALL_STORES }, storeRun(9, 1_500).log));
  }
  await demandEveryCommand(logs);
  return logs;
}
