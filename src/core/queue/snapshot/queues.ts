import { type ByteReader, type ByteWriter, demand, readFlag, readPositive } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import type { BlockReader, BlockWriter, Pieces } from "../../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../../kernel/snapshot-pages.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readName, readText, readUpTo, writeOptional } from "../../machine/codec.ts";
import { assignDelivery, isMoving } from "../messages.ts";
import { COUNTERS, Queue } from "../queue.ts";
import { DeliveryBatch, type Message } from "../records.ts";
import { allSettings } from "../settings.ts";
import type { QueueState } from "../state.ts";
import {
  readDedupe,
  readPush,
  readReceivers,
  readRecord,
  readSchedules,
  writeDedupe,
  writePush,
  writeReceivers,
  writeRecord,
  writeSchedules,
} from "./attachments.ts";
import { readSubscriber, readSubscriptions, writeSubscriber, writeSubscriptions } from "./clients.ts";
import { readPagedList, readStoredMessage, writePagedList, writeStoredMessage } from "./messages.ts";
import { readQueueMoves, writeQueueMoves } from "./moves.ts";
import { demandPlace, readBodyPages, writeBodyPages } from "./pages.ts";
import { shardHas } from "../../migrate/snapshot-layouts.ts";

export function* writeQueues(out: BlockWriter, state: QueueState): Pieces<SnapshotPiece> {
  out.bytes.varint(state.queues.size);
  for (const queue of state.queues.ordered()) {
    if (out.isFull) yield out.take();
    writeMetadata(out, queue);
    yield* writeRecord(out, queue);
    yield* writeSubscriptions(out, queue);
    yield* writeBodyPages(out, state, queue);
    yield* writeReady(out, state, queue);
    yield* writeMessages(out, sorted(queue.delayed.values()), (message) => out.bytes.varint(message.deadlineMs));
    yield* writeInFlight(out, state, queue);
    yield* writeWaiting(out, queue);
    yield* writePagedList(out, state, queue.dead);
    if (queue.record !== undefined) yield* writeQueueMoves(out, queue);
    yield* writePush(out, queue);
    yield* writeDedupe(out, queue);
    yield* writeSchedules(out, queue);
    yield* writeReceivers(out, queue);
  }
  const idle = [...state.queues.idle()];
  out.bytes.varint(idle.length);
  for (const queue of idle) {
    if (out.isFull) yield out.take();
    out.bytes.string(queue.key);
  }
}

export function* readQueues(input: BlockReader, state: QueueState): Steps {
  if (input.isEmpty) yield;
  const count = readUpTo(input.bytes, state.limits.maxQueues);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const queue = readMetadata(input, state);
    if (shardHas(input, "records")) yield* readRecord(input, state, queue);
    if (shardHas(input, "clients")) yield* readSubscriptions(input, state, queue);
    if (shardHas(input, "pagedBodies")) yield* readBodyPages(input, state, queue);
    yield* readReady(input, state, queue);
    yield* readMessages(input, state, queue, "delayed", (message) => {
      message.deadlineMs = input.bytes.varint();
      queue.delayed.push(message);
    });
    yield* readInFlight(input, state, queue);
    yield* readWaiting(input, state, queue);
    yield* readPagedList(input, state, queue, queue.dead, "dead");
    for (const page of queue.bodies.pages.values()) demand(page.isUsed, "no message refers to a page of bodies");
    if (shardHas(input, "moves") && queue.record !== undefined) yield* readQueueMoves(input, state, queue);
    if (shardHas(input, "pushes")) yield* readPush(input, state, queue);
    yield* readDedupe(input, state, queue);
    yield* readSchedules(input, state, queue);
    yield* readReceivers(input, state, queue);
  }
  if (input.isEmpty) yield;
  const idle = readUpTo(input.bytes, count);
  for (let i = 0; i < idle; i++) {
    if (input.isEmpty) yield;
    const queue = state.queues.find(readName(input.bytes));
    demand(queue?.isIdle === true && !queue.isEvictable, "invalid queue in the idle list");
    state.queues.updateIdle(queue);
  }
}

function sorted(messages: Iterable<Message>): Message[] {
  return [...messages].sort((a, b) => a.number - b.number);
}

function writeMetadata({ bytes }: BlockWriter, queue: Queue): void {
  bytes.string(queue.key);
  bytes.varint(queue.serial);
  allSettings.write(bytes, queue.settings);
  bytes.u8(queue.paused ? 1 : 0);
  writeRateAndPurges(bytes, queue);
  for (const name of COUNTERS) bytes.varint(queue.counters[name]);
  writeOptional(bytes, queue.heapIndex === -1 ? undefined : queue.deadlineMs, (ms) => bytes.varint(ms));
}

function readMetadata(input: BlockReader, state: QueueState): Queue {
  const { bytes } = input;
  const name = readName(bytes);
  demand(state.queues.find(name) === undefined, "duplicate queue");
  const queue = new Queue(name, readUpTo(bytes, state.shard.serialCounter), state);
  queue.settings = allSettings.read(bytes, state.featureLevel);
  queue.paused = readFlag(bytes);
  if (!shardHas(input, "rateLog")) queue.arrivalUs = bytes.varint();
  else readRateAndPurges(bytes, queue);
  for (const counter of COUNTERS) queue.counters[counter] = bytes.varint();
  if (readFlag(bytes)) state.deadlines.schedule(queue, bytes.varint());
  state.queues.restore(queue);
  return queue;
}

/** Writes the rate log and the last purges. */
function writeRateAndPurges(bytes: ByteWriter, { rate, purgedAt }: Queue): void {
  bytes.varint(rate.steps.length);
  for (const { atMs, count } of rate.steps) {
    bytes.varint(atMs);
    bytes.varint(count);
  }
  bytes.varint(purgedAt.live);
  bytes.varint(purgedAt.dead);
}

function readRateAndPurges(bytes: ByteReader, { rate, purgedAt }: Queue): void {
  const steps = readUpTo(bytes, 2 * limits.maxRateSteps);
  for (let i = 0; i < steps; i++) rate.add(bytes.varint(), readPositive(bytes));
  purgedAt.live = bytes.varint();
  purgedAt.dead = bytes.varint();
}

function* writeReady(out: BlockWriter, state: QueueState, queue: Queue): Pieces<SnapshotPiece> {
  const lanes = [...queue.ready.lanes.entries()].filter(([, lane]) => lane !== undefined && lane.size > 0);
  out.bytes.varint(lanes.length);
  for (const [priority, lane] of lanes) {
    if (lane === undefined) continue;
    if (out.isFull) yield out.take();
    out.bytes.u8(priority);
    yield* writePagedList(out, state, lane.fresh);
    yield* writeMessages(out, sorted(lane.allReturned()), (message) => {
      if (message.place > 0) out.bytes.varint(lane.waitOf(message));
    });
  }
}

function* readReady(input: BlockReader, state: QueueState, queue: Queue): Steps {
  const lanes = readUpTo(input.bytes, limits.maxPriority + 1);
  for (let i = 0; i < lanes; i++) {
    if (input.isEmpty) yield;
    const priority = readUpTo(input.bytes, limits.maxPriority);
    const lane = queue.ready.lane(priority);
    demand(lane.size === 0, "duplicate priority");
    const before = queue.ready.size;
    yield* readPagedList(input, state, queue, lane.fresh, priority);
    yield* readMessages(input, state, queue, "ready", (message) => {
      demandPlace(message, priority);
      lane.addReturned(message, message.place > 0 ? input.bytes.varint() : 0);
    });
    queue.ready.size = before + lane.size;
  }
}

/** @param place writes the state-specific fields after each message */
function* writeMessages(out: BlockWriter, messages: readonly Message[], place: (message: Message) => void): Pieces {
  if (out.isFull) yield out.take();
  out.bytes.varint(messages.length);
  for (const message of messages) {
    yield* writeStoredMessage(out, message);
    place(message);
  }
}

function* readMessages(
  input: BlockReader,
  state: QueueState,
  queue: Queue,
  where: "ready" | "delayed",
  place: (message: Message) => void,
): Steps {
  if (input.isEmpty) yield;
  for (let left = input.bytes.varint(); left > 0; left--) place(yield* readStoredMessage(input, state, queue, where));
}

function* writeInFlight(out: BlockWriter, state: QueueState, queue: Queue): Pieces {
  const messages =
    queue.inFlight === 0 ? [] : [...state.inFlight.values()].filter((message) => message.queue === queue);
  yield* writeMessages(out, sorted(messages), ({ deadlineMs, batch, subscriber }) => {
    out.bytes.varint(deadlineMs);
    out.bytes.varint(batch?.ingress ?? 0);
    out.bytes.varint(batch?.sequence ?? 0);
    writeSubscriber(out.bytes, subscriber);
  });
}

function* readInFlight(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const count = input.bytes.varint();
  for (let i = 0; i < count; i++) {
    const message = yield* readStoredMessage(input, state, queue, "in_flight");
    message.deadlineMs = input.bytes.varint();
    demand(
      (isMoving(message) ? shardHas(input, "moves") : message.attempt > 0) && !state.inFlight.has(message.number),
      "a message in flight is a duplicate or has no attempt",
    );
    if (!isMoving(message)) state.deadlines.schedule(message, message.deadlineMs);
    state.inFlight.set(message.number, message);
    queue.inFlight += 1;
    const ingress = input.bytes.varint();
    const sequence = input.bytes.varint();
    if (shardHas(input, "clients")) assignDelivery(message, readSubscriber(input.bytes, queue));
    if (ingress === 0) continue;
    const granted = state.shard.ingresses.find(ingress)?.granted;
    demand(granted !== undefined, "a message refers to an unknown ingress");
    let batch = granted.get(sequence);
    if (batch === undefined) granted.set(sequence, (batch = new DeliveryBatch(ingress, sequence)));
    batch.messages.push(message);
    batch.left += 1;
    message.batch = batch;
  }
}

function* writeWaiting(out: BlockWriter, queue: Queue): Pieces {
  const groups = [...queue.groups.values()].filter(({ waiting }) => waiting.size > 0);
  if (out.isFull) yield out.take();
  out.bytes.varint(groups.length);
  for (const { key, waiting } of groups.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    if (out.isFull) yield out.take();
    out.bytes.string(key);
    out.bytes.varint(waiting.size);
    for (let next = waiting.first; next !== undefined; next = next.next) yield* writeStoredMessage(out, next);
  }
}

function* readWaiting(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const groups = input.bytes.varint();
  for (let i = 0; i < groups; i++) {
    if (input.isEmpty) yield;
    const key = readText(input.bytes, 1, limits.maxGroupKeyBytes);
    const count = input.bytes.varint();
    for (let k = 0; k < count; k++) {
      const message = yield* readStoredMessage(input, state, queue, "ready", true);
      demand(message.groupKey === key && message.group !== undefined, "a message waits in the wrong group");
      queue.grouped += 1;
    }
  }
}
