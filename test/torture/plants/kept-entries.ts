/** Planted: node2 keeps a copy of every entry that it applies. The other nodes show what a soak sees without it. */
import { ReplicatedMachine } from "../../../src/core/machine/replicated-machine.ts";
import { patch } from "../../planted/patch.ts";

const kept: Uint8Array[] = [];
// Without a reader, the runtime could drop the list.
Object.assign(globalThis, { kept });

if (process.argv.includes("node2")) {
  patch(
    ReplicatedMachine.prototype,
    ReplicatedMachine.prototype.apply,
    (original) =>
      function (entry, emit) {
        kept.push(new Uint8Array(entry.payload));
        original.call(this, entry, emit);
      },
  ).apply();
}
