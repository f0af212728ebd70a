/** Faults in the acks and the outbox of stores. The simulator and the model checker must both find them. */
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import type { NumberedCommand } from "../../src/core/shard/request-ids.ts";
import { ShardMachine } from "../../src/core/shard/shard-machine.ts";
import type { QueueState } from "../../src/core/queue/state.ts";
import type { StoreOperation } from "../../src/core/stores/fields.ts";
import { laneInSlot } from "../../src/core/stores/outbox.ts";
import { type Patch, patch } from "./patch.ts";
import { type RewriteQueueCommand, rewritten } from "./queue-commands.ts";

function afterEachEntry(work: (machine: ShardMachine) => void): Patch {
  return patch(ShardMachine.prototype, ShardMachine.prototype.apply, (original) => {
    return function apply(entry, emit) {
      original.call(this, entry, emit);
      work(this);
    };
  });
}

function eachCommand(rewrite: RewriteQueueCommand): Patch {
  return patch(ShardMachine.prototype, ShardMachine.prototype.apply, (original) => {
    return function apply(entry, emit) {
      original.call(this, rewritten(entry, this["state"].tables.queues, rewrite), emit);
    };
  });
}

/** Rewrites each operation of each transaction. */
export function eachOperation(rewrite: (operation: StoreOperation, state: QueueState) => StoreOperation): Patch {
  const inTransactions = (command: ShardCommand, state: QueueState): ShardCommand => {
    if (command.type === "numbered") {
      return { ...command, command: inTransactions(command.command, state) as NumberedCommand["command"] };
    }
    if (command.type !== "commitTransactions") return command;
    const transactions = command.transactions.map(({ operations, dedupe }) => {
      return { operations: operations.map((each) => rewrite(each, state)), dedupe };
    });
    return { ...command, transactions };
  };
  return eachCommand(inTransactions);
}

/** A worker's delivery does not stay flagged after its transaction. */
export const forgetHandled = afterEachEntry((machine) => {
  for (const message of machine["state"].tables.queues.inFlight.values()) message.isHandled = false;
});

/** Makes a transaction's receipt match the current delivery of its message, in these fields. */
export function ignoreInReceipts(...fields: readonly ("attempt" | "nonce")[]): Patch {
  return eachOperation((operation, state) => {
    if (operation.type !== "ack") return operation;
    const receipt = { ...operation.receipt };
    const current = state.inFlight.get(receipt.message) ?? receipt;
    for (const field of fields) receipt[field] = current[field];
    return { ...operation, receipt };
  });
}

export const settleWholeLanes = eachCommand((command) => {
  if (command.type !== "settleEffects") return command;
  return { ...command, lanes: command.lanes.map((lane) => ({ ...lane, through: Number.MAX_SAFE_INTEGER })) };
});

export const shareOneMark = eachCommand((command) =>
  command.type === "deliverEffects" ? { ...command, slot: 0 } : command,
);

export const reverseDeliveries = eachCommand((command) =>
  command.type === "deliverEffects" ? { ...command, effects: command.effects.toReversed() } : command,
);

/** Deletes a slot's mark while the slot has no lane in the same shard. */
export const dropIdleMarks = afterEachEntry(({ stores }) => {
  const { marks } = stores.tables;
  for (const { id } of marks.range({ scope: 0 }, { limit: Infinity })) {
    if (laneInSlot(stores, Number(id.split(":")[1])) === undefined) marks.delete(0, id);
  }
});
