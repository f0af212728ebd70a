import { controlCommands } from "../../../core/control/commands.ts";
import type { ControlCommand, ControlResult } from "../../../core/control/types.ts";
import { isReserved } from "../../../core/machine/types.ts";
import type { OperationOptions, OperationProtocol } from "./ingress.ts";

/** The protocol between the ingress of `nodeId` and the control machine. */
export function controlProtocol(nodeId: string): OperationProtocol<ControlCommand, ControlResult> {
  return {
    encode: controlCommands.encode,
    register: { type: "registerIngress", node: nodeId },
    cancel: (ingress, sequence) => ({ type: "cancel", ingress, sequence }),
    isStale: (result) => result.type === "error" && result.code === "stale_operation",
  };
}

/**
 * The ingress options for a command. Commands that release or renew use the reserved capacity (rule R9).
 *
 * @param isRenewal judged from this node's local state; see `ControlMachine.isRenewal`
 */
export function operationOptions(
  command: ControlCommand,
  idempotencyKey: string | undefined,
  isRenewal: boolean,
): OperationOptions {
  if ("waitMs" in command) return { idempotencyKey, cancellable: true, waitMs: command.waitMs, reserved: isRenewal };
  return { idempotencyKey, reserved: isReserved(controlCommands.traits, command) };
}
