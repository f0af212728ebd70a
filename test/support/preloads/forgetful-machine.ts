/** A `bun --preload` module that makes the state machine ignore acquires of the lock `lost`. */
import { decodeCommand } from "../../../src/locks/codec.ts";
import { LockMachine } from "../../../src/locks/lock-machine.ts";

type Apply = (this: LockMachine, ...parameters: Parameters<LockMachine["apply"]>) => void;
const apply = Reflect.get(LockMachine.prototype, "apply") as Apply;

LockMachine.prototype.apply = function forgetful(entry, emit): void {
  const command = entry.kind === "command" ? decodeCommand(entry.payload).command : undefined;
  const isLost = command?.type === "acquire" && command.lock === "lost";
  apply.call(this, isLost ? { ...entry, kind: "noop" } : entry, emit);
};
