import { controlCommands } from "../../../core/control/commands.ts";
import type { ControlCommand, ControlResult } from "../../../core/control/types.ts";
import { isReserved } from "../../../core/machine/types.ts";
import type { OperationOptions, OperationProtocol } from "./ingress.ts";

/** The commands and codecs with which node `nodeId` submits operations to the control group's state machine. */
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
 * @param isRenewal whether an acquire only renews a hold, according to this node's replica; see
 * `ControlMachine.isRenewal`
 */
export function operationOptions(
  command: ControlCommand,
  idempotencyKey: string | undefined,
  isRenewal: boolean,
): OperationOptions {
  if ("waitMs" in command) return { idempotencyKey, cancellable: true, waitMs: command.waitMs, reserved: isRenewal };
  return { idempotencyKey, reserved: isReserved(controlCommands.traits, command) };
}
