import { assert } from "../kernel/assert.ts";
import { readPositive } from "../kernel/bytes.ts";
import { unreserved } from "../kernel/limits.ts";
import { readUpTo, writePositive, writeUpTo } from "../machine/codec.ts";
import type { Field } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { union, type Variant } from "../machine/variants.ts";
import { commandsOf } from "../machine/commands.ts";
import type { RequestId } from "../queue/types.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import { usualShape } from "../tenant/shape.ts";
import type { TenantContext } from "../tenant/tenant.ts";
import { changes } from "../tenant/transitions.ts";
import type { Executable, PlainCommand } from "./commands.ts";
import { type KeptResult, RequestClient } from "./records.ts";
import { isKept, rebuild, type ShardResult, shorten, weightOf } from "./results.ts";
import type { ShardState } from "./state.ts";
import { ownersOf } from "./tenants.ts";
import { introduced } from "../migrate/introduced.ts";

const owners = ownersOf("commands");

/** A command that executes once per request id (rule Q1). */
export interface NumberedCommand {
  readonly type: "numbered";
  readonly id: RequestId;
  /** The wrapped command, whose type must be declared as `keyed`. */
  readonly command: Exclude<PlainCommand, { readonly type: "subscribe" }>;
}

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
export function numbered(commands: readonly Executable<PlainCommand>[]): Executable<NumberedCommand> {
  const keyedTypes = new Set(commands.filter((each) => each.keyed).map(({ type }) => type));
  const keyed = union(commands.filter(({ type }) => keyedTypes.has(type)));
  const fields = { id: requestId, command: keyed as Field<NumberedCommand["command"]> };

  return commandsOf<TenantContext<ShardState>>()<"numbered", typeof fields, Variant<ShardResult>>({
    type: "numbered",
    code: 17,
    since: introduced.requestIds,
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
  state: ShardState,
  operation: TenantContext<ShardState>["operation"],
  { id, command }: NumberedCommand,
  declared: Executable<PlainCommand>,
): ShardResult {
  const reserved = owners.get(command.type)?.usesReserve?.(command) ?? declared.reserved;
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

/** A 31-bit hash that checks that a stored result fits a retried command. */
export function shapeOf(command: NumberedCommand["command"]): number {
  const own = owners.get(command.type)?.shapeOf?.(command);
  return own ?? usualShape(command.type, "queue" in command ? command.queue : "", 0);
}

export function keepResult(state: ShardState, client: RequestClient, sequence: number, kept: KeptResult): void {
  client.window.record(sequence, kept);
  addWeight(state, client, weightOf(kept.result));
  state.transitions.note(changes.requestKept, sequence, kept.shape, state.requestResults);
}

export function forgetClient(state: ShardState, client: RequestClient): void {
  state.clients.remove(client);
  state.requestResults -= client.weight;
}

/** A full table refuses new clients. If it evicted an old one, that client's retry would execute again. */
function findOrAdd(state: ShardState, id: number, isReserved: boolean): RequestClient | ShardRefusal {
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

function addWeight(state: ShardState, client: RequestClient, weight: number): void {
  client.weight += weight;
  state.requestResults += weight;
}
