import { assert } from "../kernel/assert.ts";
import { readPositive } from "../kernel/bytes.ts";
import { capability } from "../kernel/feature-level.ts";
import { hashText } from "../kernel/hash-table.ts";
import { unreserved } from "../kernel/limits.ts";
import { readUpTo, writePositive, writeUpTo } from "../machine/codec.ts";
import type { Field } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { union, type Variant } from "../machine/variants.ts";
import { command as declareCommand, type Declared } from "../queue/command.ts";
import type { BasicCommand } from "./commands.ts";
import { type KeptResult, type QueueOperation, RequestClient } from "../queue/records.ts";
import { rebuild, shorten } from "../jobs/kept-replies.ts";
import { isKept, type KeptReply, type ShardRefusal, type ShardResult } from "../queue/results.ts";
import type { QueueState } from "../queue/state.ts";
import { changes } from "../tenant/transitions.ts";
import type { RequestId } from "../queue/types.ts";
import { isReservedBatch, type JobBatch } from "../jobs/log-commands.ts";

/** This many messages or receipts in a result count as one result, so that `maxRequestResults` bounds memory. */
const ITEMS_PER_RESULT = 10;
/** This many bytes of job results count as one result towards `maxRequestResults`. */
const BYTES_PER_RESULT = 256;

/** A command that executes once per request id (rule Q1). */
export interface NumberedCommand {
  readonly type: "numbered";
  readonly id: RequestId;
  /** The wrapped command, whose type must be declared as `keyed`. */
  readonly command: BasicCommand | JobBatch;
}

type Basic = Declared<NumberedCommand["command"], ShardResult>;

const requestId: Field<RequestId> = {
  write(writer, { client, sequence, floor }) {
    writePositive(writer, client);
    writePositive(writer, sequence);
    writeUpTo(writer, sequence - floor, sequence - 1);
  },
  read(reader) {
    const client = readPositive(reader);
    const sequence = readPositive(reader);
    return { client, sequence, floor: sequence - readUpTo(reader, sequence - 1) };
  },
};

/** Declares the command `numbered`, which wraps one of `commands` and adds a request id. */
export function numbered(commands: readonly Basic[]): Declared<NumberedCommand, ShardResult> {
  const keyedTypes = new Set(commands.filter((each) => each.keyed).map(({ type }) => type));
  const keyed = union(commands.filter(({ type }) => keyedTypes.has(type)));
  const fields = { id: requestId, command: keyed as Field<NumberedCommand["command"]> };

  return declareCommand<"numbered", typeof fields, Variant<ShardResult>>({
    type: "numbered",
    code: 17,
    since: capability.requestIds,
    keyed: false,
    fields,
    execute: (state, request, operation) => executeOnce(state, operation, request, keyed.variantOf(request.command)),
  });
}

/**
 * Executes a command, unless its request id already has a result or is below the lowest id that its client may still
 * retry (rule Q1).
 */
function executeOnce(
  state: QueueState,
  operation: QueueOperation,
  { id, command }: NumberedCommand,
  declared: Basic,
): ShardResult {
  const reserved = command.type === "jobs" ? isReservedBatch(command) : declared.reserved;
  state.transitions.note(changes.request, id.client, id.sequence, id.floor);
  const client = findOrAdd(state, id.client, reserved);
  if (!(client instanceof RequestClient)) return client;
  state.deadlines.schedule(client, state.nowMs + state.limits.requestClientKeepMs);
  const { window } = client;
  if (id.floor > window.floor) window.raiseFloor(id.floor, ({ result }) => addWeight(state, client, -weightOf(result)));
  if (id.sequence < window.floor) return { type: "error", code: "stale_request" };
  const shape = shapeOf(command);
  // Look for a stored result before checking the limit. A refusal would tell the client that a request had no effect
  // although it was executed (rule Q2).
  const kept = window.result(id.sequence);
  if (kept?.shape === shape) return rebuild(state, command, kept.result);
  if (kept !== undefined) return { type: "error", code: "request_id_reused" };
  if (isFull(state.requestResults, state.limits.maxRequestResults, reserved)) return limitReached("maxRequestResults");
  const result = declared.execute(state, command, operation);
  assert(result !== undefined, "a command with a request id does not wait");
  // A refused command had no effect, so a retry executes it again.
  if (isKept(result)) keepResult(state, client, id.sequence, { shape, result: shorten(state, command, result) });
  return result;
}

/**
 * A 31-bit hash of a command's kind, queue and number of items. It checks that a stored result fits a retried command.
 * Unlike a fingerprint, it does not read the messages.
 */
export function shapeOf(command: NumberedCommand["command"]): number {
  if (command.type === "jobs" && command.request !== undefined) return command.request.fingerprint % 2 ** 31;
  if (command.type === "jobs") return (hashText(command.prefix) + command.commands.length) & 0x7fff_ffff;
  if (command.type === "publishEvents") return (hashText(command.topic) + command.events.length) & 0x7fff_ffff;
  const kind = command.type === "settle" ? command.settlement.type : command.type;
  const items =
    command.type === "publish" ? command.messages.length : command.type === "settle" ? command.receipts.length : 0;
  return (Math.imul(hashText(kind), 31) + hashText("queue" in command ? command.queue : "") + items) & 0x7fff_ffff;
}

export function keepResult(state: QueueState, client: RequestClient, sequence: number, kept: KeptResult): void {
  client.window.record(sequence, kept);
  addWeight(state, client, weightOf(kept.result));
  state.transitions.note(changes.requestKept, sequence, kept.shape, state.requestResults);
}

export function forgetClient(state: QueueState, client: RequestClient): void {
  state.clients.remove(client);
  state.requestResults -= client.weight;
}

/** A full table refuses new clients. If it evicted an old one, that client's retry would execute again. */
function findOrAdd(state: QueueState, id: number, isReserved: boolean): RequestClient | ShardRefusal {
  const known = state.clients.get(id);
  if (known !== undefined) return known;
  if (isFull(state.clients.size, state.limits.maxRequestClients, isReserved)) return limitReached("maxRequestClients");
  const client = new RequestClient(state.nextSerial(), id);
  state.clients.add(client);
  return client;
}

function isFull(used: number, limit: number, isReserved: boolean): boolean {
  return used >= unreserved(limit) && (used >= limit || !isReserved);
}

function addWeight(state: QueueState, client: RequestClient, weight: number): void {
  client.weight += weight;
  state.requestResults += weight;
}

function weightOf(result: KeptReply): number {
  if (result.type === "jobResults") return Math.ceil(result.bytes.length / BYTES_PER_RESULT);
  if (result.type === "published") return Math.ceil(result.messages.length / ITEMS_PER_RESULT);
  return result.type === "settled" ? Math.ceil(result.ends.length / ITEMS_PER_RESULT) : 1;
}
