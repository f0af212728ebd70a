/**
 * Discards buffers as the log's cache does, while a `GarbageLimit` watches the heap. Prints the peak heap size in MiB.
 * With `--race`, the runtime collects everything while the first claim is alive, and so takes the claim for live data.
 * With `--small`, the process may use 1 GiB, which limits the size of a claim.
 */
import { edenGC } from "bun:jsc";
import { totalmem } from "node:os";
import { BackgroundCollector, GarbageLimit } from "../../../src/node/io/garbage-limit.ts";
import { eventually } from "../eventually.ts";

const MIB = 2 ** 20;

if (process.argv.includes("--race")) {
  const { prototype } = ArrayBuffer;
  const original = Object.getOwnPropertyDescriptors(prototype).resize;
  prototype.resize = function (this: ArrayBuffer, bytes: number) {
    Bun.gc(true);
    Object.defineProperty(prototype, "resize", original);
    this.resize(bytes);
    return this;
  };
}

const collector = new BackgroundCollector(process.argv.includes("--small") ? 1024 * MIB : totalmem());
const limit = new GarbageLimit(collector);
const live = Array.from({ length: 200 }, () => new ArrayBuffer(MIB));
Bun.gc(true);
let peakBytes = 0;
for (let round = 0; round < 50; round++) {
  for (let place = 0; place < 8; place++) live[place] = new ArrayBuffer(MIB);
  edenGC();
  peakBytes = Math.max(peakBytes, collector.heapBytes());
  limit.check();
  await eventually(() => !collector.isCollecting(), { intervalMs: 1, what: "the end of a collection" });
}
console.log(Math.round(peakBytes / MIB));
