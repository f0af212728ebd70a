/** Planted: the probes of a push do not take turns, so they always carry the first message. */
import { rewriteQueueCommands } from "./rewrite-queue-commands.ts";

rewriteQueueCommands((command) => (command.type === "takePush" ? { ...command, tried: [] } : command));
