/** A `bun --preload` module that makes the state machine ignore acquires of the lock `lost`. */
import { decodeCommand } from "../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";

type Apply = (this: ControlMachine, ...parameters: Parameters<ControlMachine["apply"]>) => void;
const apply = Reflect.get(ControlMachine.prototype, "apply") as Apply;

ControlMachine.prototype.apply = function forgetful(entry, emit): void {
  const command = entry.kind === "command" ? decodeCommand(entry.payload).command : undefined;
  const isLost = command?.type === "acquire" && command.lock === "lost";
  apply.call(this, isLost ? { ...entry, kind: "noop" } : entry, emit);
};
