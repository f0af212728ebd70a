import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { type RewriteQueueCommand, rewritten } from "../../planted/queue-commands.ts";

/** Rewrites commands identically on all nodes, so the replicas agree and only the history checks can notice. */
export function rewriteQueueCommands(rewrite: RewriteQueueCommand): void {
  const inherited = ShardMachine.prototype.apply;
  // The client library's requests carry their command inside another.
  const rewriteAny: RewriteQueueCommand = (command, state) =>
    command.type === "numbered"
      ? { ...command, command: rewrite(command.command, state) as typeof command.command }
      : rewrite(command, state);
  ShardMachine.prototype.apply = function apply(entry, emit) {
    inherited.call(this, rewritten(entry, this["state"].tables.queues, rewriteAny), emit);
  };
}
