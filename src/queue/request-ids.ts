import { assert } from "../kernel/assert.ts";
import { limitReached, unreservedShare } from "../machine/types.ts";
import {
  type BasicCommand,
  type NumberedCommand,
  type QueueRefusal,
  type QueueResult,
  usesReserve,
} from "./commands.ts";
import { shapeOf } from "./fingerprint.ts";
import { type KeptResult, type QueueOperation, RequestClient } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";

/** This many messages or receipts in a result count as one result, so that `maxRequestResults` bounds memory. */
const ITEMS_PER_RESULT = 10;

type Execute = (state: QueueState, operation: QueueOperation, command: BasicCommand) => QueueResult | undefined;

/** Executes a command, unless its request id has a result or is below its client's floor (rule Q1). */
export function executeOnce(
  state: QueueState,
  operation: QueueOperation,
  { id, command }: NumberedCommand,
  execute: Execute,
): QueueResult {
  state.transitions.note(changes.request, id.client, id.sequence, id.floor);
  const client = findOrAdd(state, id.client, command);
  if (!(client instanceof RequestClient)) return client;
  state.deadlines.schedule(client, state.nowMs + state.limits.requestClientKeepMs);
  const { window } = client;
  if (id.floor > window.floor) window.raiseFloor(id.floor, ({ result }) => addWeight(state, client, -weightOf(result)));
  if (id.sequence < window.floor) return { type: "error", code: "stale_request" };
  const shape = shapeOf(command);
  // This must precede the limit: a refusal would claim that an executed request had no effect (rule Q2).
  const kept = window.result(id.sequence);
  if (kept !== undefined) return kept.shape === shape ? kept.result : { type: "error", code: "request_id_reused" };
  if (isFull(state.requestResults, state.limits.maxRequestResults, command)) return limitReached("maxRequestResults");
  const result = execute(state, operation, command);
  assert(result !== undefined, "a command with a request id does not wait");
  // A refused command had no effect, so a retry executes it again.
  if (result.type !== "error") keepResult(state, client, id.sequence, { shape, result });
  return result;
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

/** A full table refuses new clients. ↯ It evicts an old one instead, whose retry then executes again. */
function findOrAdd(state: QueueState, id: number, command: BasicCommand): RequestClient | QueueRefusal {
  const known = state.clients.get(id);
  if (known !== undefined) return known;
  if (isFull(state.clients.size, state.limits.maxRequestClients, command)) return limitReached("maxRequestClients");
  const client = new RequestClient(state.nextSerial(), id);
  state.clients.add(client);
  return client;
}

function isFull(used: number, limit: number, command: BasicCommand): boolean {
  return used >= unreservedShare(limit) && (used >= limit || !usesReserve(command));
}

function addWeight(state: QueueState, client: RequestClient, weight: number): void {
  client.weight += weight;
  state.requestResults += weight;
}

function weightOf(result: QueueResult): number {
  if (result.type === "published") return Math.ceil(result.messages.length / ITEMS_PER_RESULT);
  return result.type === "settled" ? Math.ceil(result.ends.length / ITEMS_PER_RESULT) : 1;
}
