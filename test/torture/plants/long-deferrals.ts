/** Planted: a pushed message that is delayed always waits for ten minutes. */
import { limits } from "../../../src/core/kernel/limits.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) =>
  command.type === "deferPush" || (command.type === "missPush" && command.delayMs > 0)
    ? { ...command, delayMs: limits.maxPushPauseMs }
    : command,
);
