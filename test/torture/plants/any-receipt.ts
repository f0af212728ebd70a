/** Planted: a late ack deletes a message that has been redelivered (rule U1). */
import { takeAnyReceipt } from "../../planted/queue-commands.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands(takeAnyReceipt);
