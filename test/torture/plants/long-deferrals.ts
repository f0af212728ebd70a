/** Planted: a pushed message that waits alone always waits for ten minutes. */
import { limits } from "../../../src/core/kernel/limits.ts";
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) =>
  command.type === "deferPush" ? { ...command, delayMs: limits.maxPushPauseMs } : command,
);
