/** Planted: a transaction commits although its delivery has ended or is handled already (rule S3). */
import { checkUnhandled } from "../../../src/core/queue/handled.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command, queues) => {
  if (command.type !== "commitTransactions") return command;
  const transactions = command.transactions.map((transaction) => ({
    ...transaction,
    operations: transaction.operations.filter(
      (each) => each.type !== "ack" || checkUnhandled(queues, command.store, each.receipt) === undefined,
    ),
  }));
  return { ...command, transactions };
});
