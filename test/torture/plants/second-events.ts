/** Planted: a shard ignores the request id of a publish to a topic, so a retry adds its events again (rule E1). */
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { type RewriteQueueCommand, rewritten } from "../../planted/queue-commands.ts";

const withoutId: RewriteQueueCommand = (command) =>
  command.type === "numbered" && command.command.type === "publishEvents" ? command.command : command;

const inherited = ShardMachine.prototype.apply;
ShardMachine.prototype.apply = function apply(entry, emit) {
  inherited.call(this, rewritten(entry, this["state"].tables.queues, withoutId), emit);
};
