/** Planted: the first failure makes a dead letter. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => {
  if (command.type !== "settle" || command.settlement.type !== "nack") return command;
  return { ...command, settlement: { type: "deadLetter", reason: "It has failed once." } };
});
