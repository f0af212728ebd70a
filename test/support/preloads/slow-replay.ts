/** A `bun --preload` module with which a shard takes 8 ms for each entry, if a file lies beside the data directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";

const data = process.argv[process.argv.indexOf("--data") + 1] ?? "";
if (existsSync(join(data, "..", "replay-slowly"))) {
  const apply = Reflect.get(ShardMachine.prototype, "apply") as (...inputs: unknown[]) => void;
  ShardMachine.prototype.apply = function (this: ShardMachine, ...inputs) {
    Bun.sleepSync(8);
    apply.apply(this, inputs);
  };
}
