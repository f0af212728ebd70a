/**
 * A `bun --preload` module that crashes the state machine on an acquire of the lock `poison`, so the product needs no
 * test switch. POISON_ENDS_BY is `throw` to simulate a broken invariant, or `kill` to simulate a kill by the kernel.
 */
import { decodeCommand } from "../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";

type Apply = (this: ControlMachine, ...parameters: Parameters<ControlMachine["apply"]>) => void;
const apply = Reflect.get(ControlMachine.prototype, "apply") as Apply;

ControlMachine.prototype.apply = function poisoned(entry, emit): void {
  apply.call(this, entry, emit);
  if (entry.kind !== "command") return;
  const { command } = decodeCommand(entry.payload);
  if (command.type !== "acquire" || command.lock !== "poison") return;
  if (process.env["POISON_ENDS_BY"] === "kill") process.kill(process.pid, "SIGKILL");
  throw new Error("this lock is poison");
};
