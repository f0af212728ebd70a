/** A `bun --preload` module with which a shard takes 8 ms for each entry, if a file lies beside the data directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { QueueMachine } from "../../../src/core/queue/queue-machine.ts";

const data = process.argv[process.argv.indexOf("--data") + 1] ?? "";
if (existsSync(join(data, "..", "replay-slowly"))) {
  const apply = Reflect.get(QueueMachine.prototype, "apply") as (...inputs: unknown[]) => void;
  QueueMachine.prototype.apply = function (this: QueueMachine, ...inputs) {
    Bun.sleepSync(8);
    apply.apply(this, inputs);
  };
}
