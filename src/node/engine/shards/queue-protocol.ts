import { encodeCommand, type ShardCommand, usesReserve } from "../../../core/shard/commands.ts";
import { decodeResult, encodeResult, type ShardResult } from "../../../core/shard/results.ts";
import type { OperationOptions, OperationProtocol } from "../consensus/ingress.ts";

/** The commands and codecs with which node `nodeId` submits operations to a shard's queue state machine. */
export function queueProtocol(nodeId: string): OperationProtocol<ShardCommand, ShardResult> {
  return {
    encode: encodeCommand,
    register: { type: "registerIngress", node: nodeId },
    cancel: (ingress, sequence) => ({ type: "cancel", ingress, sequence }),
    isStale: (result) => result.type === "error" && result.code === "stale_operation",
    encodeResult,
    decodeResult,
  };
}

/**
 * The ingress options for a command. Commands that settle, return or purge messages use the reserved capacity
 * (rule R9).
 */
export function queueOperationOptions(command: ShardCommand, idempotencyKey: string | undefined): OperationOptions {
  if (
    command.type === "receive" ||
    command.type === "receiveRuns" ||
    command.type === "receiveSqs" ||
    (command.type === "subscribe" && command.max > 0)
  ) {
    return { cancellable: true, waitMs: command.waitMs };
  }
  return { idempotencyKey, reserved: freesSpace(command) || usesReserve(command) };
}

/**
 * Purges and trims of job events free disk space, so they may use the reserved capacity. They are not part of
 * `usesReserve`, because the state machine also uses that function for replicated limits, which must not change.
 */
function freesSpace(command: ShardCommand): boolean {
  const inner = command.type === "numbered" ? command.command : command;
  return inner.type === "jobs" ? inner.commands.every(({ type }) => type === "trimEvents") : inner.type === "purge";
}
