/**
 * Discards buffers as the log's cache does, while a `GarbageLimit` watches the heap. Prints the peak heap size in MiB.
 */
import { edenGC } from "bun:jsc";
import { totalmem } from "node:os";
import { BackgroundCollector, GarbageLimit } from "../../../src/io/garbage-limit.ts";
import { eventually } from "../eventually.ts";

const MIB = 2 ** 20;

const collector = new BackgroundCollector(totalmem());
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
