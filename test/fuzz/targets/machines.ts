/* The commands, results, queries and snapshots of the lock and queue machines. */
import { ByteReader, DecodeError } from "../../../src/core/kernel/bytes.ts";
import { FEATURE_LEVEL, isServed } from "../../../src/core/kernel/feature-level.ts";
import { BLOCK_LENGTH_BYTES, BlockReader, BlockWriter } from "../../../src/core/kernel/snapshot-blocks.ts";
import { snapshotBytes } from "../../../src/core/kernel/snapshot-pages.ts";
import { runAtOnce } from "../../../src/core/kernel/steps.ts";
import * as lockCodec from "../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import type { ControlResult } from "../../../src/core/control/types.ts";
import type { MachineEntry } from "../../../src/core/machine/types.ts";
import * as queueCodec from "../../../src/core/shard/commands.ts";
import { decodePage, encodePage, type PagedMessage } from "../../../src/core/queue/pages.ts";
import {
  decodeAnswer,
  encodeAnswer,
  decodeQuery,
  encodeQuery,
  type ShardQuery,
} from "../../../src/core/shard/queries.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { decodeResult, encodeResult } from "../../../src/core/shard/results.ts";
import { joined } from "../../support/cluster/backup-file.ts";
import {
  BOUNDS_COMMANDS,
  COMMANDS,
  MOVE_COMMANDS,
  RECEIVE_SQS,
  SET_JOB_BOUND,
  CHANGE_FOUND,
  SQS_COMMANDS,
} from "../../support/queues/queue-commands.ts";
import { joinParts, splitParts } from "../inputs.ts";
import { jobRun, LEVELS, lockLog, QUEUE_LIMITS, queueRun, STORE_LIMITS, storeRun, topicRun } from "../machine-logs.ts";
import { assertSame, encoderOf, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";
import { HEAD_BYTES } from "../../../src/core/kernel/block-restoration.ts";
import { readU32 } from "../../../src/core/kernel/integers.ts";
import { readLogs, readSnapshots, type RecordedLog } from "../../support/releases/recorded-logs.ts";
import { releases } from "../../support/releases/releases.ts";

type Machine = ControlMachine | ShardMachine;

const KINDS: readonly MachineEntry["kind"][] = ["noop", "command", "time", "feature", "roster"];
const NOTHING = new Uint8Array(0);
const STEP_MS = 10;
const newLocks = (): Machine => new ControlMachine();
const newQueues = (): Machine => new ShardMachine(QUEUE_LIMITS);
let lockSamples: MachineEntry[][] | undefined;
let queueSamples: ReturnType<typeof queueRun>[] | undefined;
const lockLogs = () => (lockSamples ??= LEVELS.map((level, seed) => lockLog(level, seed)));
const queueRuns = () => (queueSamples ??= LEVELS.map((level, seed) => queueRun(level, seed)));
const queueLogs = () => queueRuns().map(({ log }) => log);
const jobLogs = () => [1, 2, 3, 4].map((seed) => jobRun(seed).log);
let topicSamples: ReturnType<typeof topicRun>[] | undefined;
const topicRuns = () => (topicSamples ??= [1, 2, 3, 4, 5, 6].map((seed) => topicRun(seed)));
const topicLogs = () => topicRuns().map(({ log }) => log);
const newStores = (): Machine => new ShardMachine(STORE_LIMITS);
let storeSamples: ReturnType<typeof storeRun>[] | undefined;
const storeRuns = () => (storeSamples ??= [1, 2, 3, 4, 5, 6].map((seed) => storeRun(seed)));
const storeLogs = () => storeRuns().map(({ log }) => log);

function apply(machine: Machine, kind: MachineEntry["kind"], afterMs: number, payload: Uint8Array): void {
  const entry = { index: machine.appliedIndex + 1, kind, leaseTimeMs: machine.leaseTimeMs + afterMs, payload };
  machine.apply(entry, () => {});
}

function stateOf(machine: Machine): Uint8Array {
  machine.raiseToBaseLevel();
  return joined([...snapshotBytes(machine.snapshot())]);
}

function restored(machine: Machine, state: Uint8Array): Machine {
  const restoration = machine.restore();
  restoration.take(state);
  restoration.finish();
  return machine;
}

/** The machine's own snapshot must restore, and both copies must then expire the same items. */
function checkState(machine: Machine, empty: Machine): void {
  const copy = restored(empty, stateOf(machine));
  for (const afterMs of [500, 1e9]) for (const each of [machine, copy]) apply(each, "time", afterMs, NOTHING);
  assertSame(copy.stateHash(), machine.stateHash(), "a restored machine diverged");
}

/** Each part is an entry: its kind, the time since the previous entry, and its payload. */
function logs(create: () => Machine, valid: readonly MachineEntry[][]): Subject {
  const partOf = ({ kind, leaseTimeMs, payload }: MachineEntry, i: number, log: MachineEntry[]): Uint8Array =>
    Uint8Array.of(KINDS.indexOf(kind), (leaseTimeMs - (log[i - 1]?.leaseTimeMs ?? 0)) / STEP_MS, ...payload);
  return {
    samples: valid.map((log) => joinParts(log.map(partOf))),
    run(input) {
      const machine = create();
      for (const part of splitParts(input)) {
        const kind = KINDS[part[0] ?? 0] ?? "command";
        apply(machine, kind, (part[1] ?? 0) * STEP_MS, part.subarray(2));
        // A replica stops at a level that it does not know.
        if (machine.featureLevel > FEATURE_LEVEL) return false;
      }
      checkState(machine, create());
      return machine.undecodable === 0;
    },
  };
}

/** The small snapshots of a machine in the formats that only earlier releases write. */
function oldSnapshots(name: RecordedLog["machine"]): Uint8Array[] {
  return releases
    .filter(({ level }) => !isServed(level))
    .flatMap(({ commit }) => {
      const logs = readLogs(commit);
      const own = readSnapshots(commit).filter(({ length }, at) => logs[at]!.machine === name && length < 50_000);
      return own.slice(0, 2);
    });
}

/** The parts are the header and the blocks without their lengths. */
function states(create: () => Machine, valid: readonly MachineEntry[][], old: readonly Uint8Array[] = []): Subject {
  const current = valid.map((log) => {
    const machine = create();
    for (const entry of log) machine.apply(entry, () => {});
    return stateOf(machine);
  });
  const samples = [...current, ...old].map((snapshot) => {
    const parts = [snapshot.subarray(0, HEAD_BYTES)];
    for (let at = HEAD_BYTES; at < snapshot.length; at += parts.at(-1)!.length) {
      const length = readU32(snapshot, at);
      at += BLOCK_LENGTH_BYTES;
      parts.push(snapshot.subarray(at, at + length));
    }
    return joinParts(parts);
  });
  const seal = encoderOf<Uint8Array[]>((writer, parts) => {
    for (const [i, part] of parts.entries()) {
      if (i > 0) writer.u32(part.length);
      writer.raw(part);
    }
  });
  return {
    samples,
    run(input) {
      const machine = unlessRefused([DecodeError], () => restored(create(), seal(splitParts(input))));
      if (machine !== undefined) checkState(machine, create());
      return machine !== undefined;
    },
  };
}

function payloads(valid: readonly MachineEntry[][]): Uint8Array[] {
  return valid.flat().flatMap(({ kind, payload }) => (kind === "command" ? [payload] : []));
}

function lockCommands(): Subject {
  const values = payloads(lockLogs()).map((payload) => lockCodec.decodeCommand(payload));
  return roundTrip({ values, encode: lockCodec.encodeCommand, decode: lockCodec.decodeCommand });
}

function queueCommands(): Subject {
  const values = payloads([...queueLogs(), ...topicLogs(), ...storeLogs()]).map((payload) =>
    queueCodec.decodeCommand(payload),
  );
  values.push(
    ...[
      ...COMMANDS,
      ...SQS_COMMANDS,
      ...MOVE_COMMANDS,
      ...BOUNDS_COMMANDS,
      RECEIVE_SQS,
      SET_JOB_BOUND,
      CHANGE_FOUND,
    ].map((command) => ({
      ...values[0]!,
      command,
    })),
  );
  return roundTrip({ values, encode: queueCodec.encodeCommand, decode: queueCodec.decodeCommand });
}

function lockResultCodec(): Subject {
  const values: ControlResult[] = [];
  for (const log of lockLogs()) {
    const machine = new ControlMachine();
    for (const entry of log) machine.apply(entry, ({ result }) => result && values.push(result));
  }
  const out = new BlockWriter();
  return roundTrip<ControlResult>({
    values,
    encode: (result) =>
      joined(
        [...lockCodec.storedResult.write(out, result), out.take()].map((block) => block.subarray(BLOCK_LENGTH_BYTES)),
      ),
    decode: (input) =>
      runAtOnce(lockCodec.storedResult.read(Object.assign(new BlockReader(), { bytes: new ByteReader(input) }))),
  });
}

function queueResults(): Subject {
  const values = [...queueRuns(), ...topicRuns(), ...storeRuns()].flatMap(({ outcomes }) =>
    outcomes.flatMap(({ result }) => result ?? []),
  );
  return roundTrip({ values, encode: encodeResult, decode: decodeResult });
}

const QUERIES: readonly ShardQuery[] = [
  { type: "queue", queue: "a" },
  { type: "workers", queue: "a" },
  { type: "queues", prefix: "", after: "a", limit: 5 },
  ...(["ready", "delayed", "in_flight", "dead"] as const).map((state, i) => ({
    type: "messages" as const,
    queue: "a",
    state,
    after: 0,
    limit: 3,
    withReasons: i % 2 === 0,
  })),
  { type: "schedules", queue: "a", after: "" },
  { type: "message", queue: "a", message: 7 },
  { type: "record", queue: "a" },
  { type: "recorded", prefix: "", after: "", limit: 5, deadLetterQueue: "b" },
  { type: "level" },
  ...(["now", "start", "position"] as const).map((from) => ({
    type: "events" as const,
    topic: "t",
    from,
    after: 0,
    keys: ["paid", "refund.*"],
    limit: 3,
  })),
  { type: "topic", topic: "t" },
  { type: "topics", prefix: "", after: "", limit: 5, isSubscribed: true, isBySize: true },
  { type: "storeEntries", store: "mail", keys: ["a", "b", "missing"] },
  ...[false, true].map((isReverse) => ({
    type: "storePage" as const,
    store: "mail",
    prefix: isReverse ? "a" : "",
    after: "a",
    before: isReverse ? "c" : undefined,
    isReverse,
    limit: 2,
    withValues: !isReverse,
  })),
  ...[undefined, 0].map((after) => ({ type: "storeChanges" as const, store: "mail", prefix: "", after })),
  { type: "store", store: "mail" },
  { type: "stores", prefix: "", after: "", limit: 5, isBlocked: false },
];

function queries(): Subject {
  const machines = [queueRuns(), topicRuns(), storeRuns()].map((runs) => runs.at(-1)!.machine);
  const use = (query: ShardQuery) => machines.map((machine) => decodeAnswer(machine.answer(encodeQuery(query), 0)));
  return roundTrip({ values: QUERIES, encode: encodeQuery, decode: decodeQuery, use });
}

function answers(): Subject {
  const values = [...queueRuns(), ...topicRuns(), ...storeRuns()].flatMap(({ machine }) =>
    QUERIES.map((query) => machine.query(query, 0)),
  );
  // A listener gets changes only after a position that the shard has issued.
  for (const { machine } of storeRuns()) {
    values.push(machine.query({ type: "storeChanges", store: "mail", prefix: "", after: machine.topics.resumedAt }, 0));
  }
  return roundTrip({ values, encode: encodeAnswer, decode: decodeAnswer });
}

function pages(): Subject {
  const views = queueRuns().map(({ machine }) => machine.queues.messages("a", "ready", 0, 3));
  return roundTrip<PagedMessage[]>({
    values: views.map((page) =>
      page.map((view, i) => ({
        ...view,
        number: view.message,
        deadAtMs: 0,
        attributes: view,
        reason: i === 0 ? "busy" : undefined,
      })),
    ),
    encode: encodePage,
    decode: (input) => [...decodePage(input)],
  });
}

export const machineTargets: readonly Target[] = [
  { name: "lock-commands", weight: 100, open: lockCommands },
  { name: "lock-results", weight: 50, open: lockResultCodec },
  { name: "lock-machine", weight: 4, open: () => logs(newLocks, lockLogs()) },
  { name: "lock-snapshots", weight: 6, open: () => states(newLocks, lockLogs(), oldSnapshots("locks")) },
  { name: "queue-commands", weight: 100, open: queueCommands },
  { name: "queue-results", weight: 50, open: queueResults },
  { name: "queue-questions", weight: 50, open: queries },
  { name: "queue-answers", weight: 50, open: answers },
  { name: "queue-pages", weight: 30, open: pages },
  { name: "queue-machine", weight: 4, open: () => logs(newQueues, queueLogs()) },
  { name: "queue-snapshots", weight: 6, open: () => states(newQueues, queueLogs(), oldSnapshots("queues")) },
  { name: "job-machine", weight: 2, open: () => logs(newQueues, jobLogs()) },
  { name: "job-snapshots", weight: 3, open: () => states(newQueues, jobLogs()) },
  { name: "topic-machine", weight: 2, open: () => logs(newQueues, topicLogs()) },
  { name: "topic-snapshots", weight: 3, open: () => states(newQueues, topicLogs()) },
  { name: "store-machine", weight: 2, open: () => logs(newStores, storeLogs()) },
  { name: "store-snapshots", weight: 3, open: () => states(newStores, storeLogs()) },
];
