import type { MachineEntry } from "../../src/core/machine/types.ts";
import { decodeCommand, encodeCommand, type ShardCommand } from "../../src/core/shard/commands.ts";
import type { QueueState } from "../../src/core/queue/state.ts";

/** Returns the command that a faulty queue machine executes instead. */
export type RewriteQueueCommand = (command: ShardCommand, state: QueueState) => ShardCommand;

/** A copy of the entry with its command rewritten. */
export function rewritten<Any extends MachineEntry>(entry: Any, state: QueueState, rewrite: RewriteQueueCommand): Any {
  if (entry.kind !== "command") return entry;
  const envelope = decodeCommand(entry.payload);
  return { ...entry, payload: encodeCommand({ ...envelope, command: rewrite(envelope.command, state) }) };
}

/** Makes any receipt match the current delivery of its message. */
export const takeAnyReceipt: RewriteQueueCommand = (command, state) => {
  if (command.type !== "settle") return command;
  const receipts = command.receipts.map((receipt) => {
    const { attempt, nonce } = state.inFlight.get(receipt.message) ?? receipt;
    return { message: receipt.message, attempt, nonce };
  });
  return { ...command, receipts };
};
