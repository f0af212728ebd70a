/**
 * Reads one key through a near cache in a tight loop: `near-reader.ts URLS KEY FILE`. FILE holds the version of the
 * last completed write twice, so that a torn read of the file can be detected. The program prints `stale …` for each
 * read of an older version, and `hits N`.
 */
import { openSync, readSync } from "node:fs";
import { connect } from "../../../src/library/client/node.ts";

const [urls, key, file] = process.argv.slice(2) as [string, string, string];
const cluster = connect(urls, { nearCache: { maxBytes: 1 << 20 }, timeoutMs: 1_000 });
const descriptor = openSync(file, "r");
const bytes = Buffer.alloc(128);
let reported = 0;
setInterval(() => {
  const { hits } = cluster.nearCacheStats()!;
  if (hits > reported) console.log(`hits ${hits - reported}`);
  reported = hits;
}, 50);
for (;;) {
  const [floor, again] = bytes.toString("latin1", 0, readSync(descriptor, bytes, 0, bytes.length, 0)).split(" ");
  const entry = await cluster
    .cache(key)
    .read()
    .catch(() => undefined);
  if (entry !== undefined && floor === again && entry.version < floor!) console.log(`stale ${entry.version} ${floor}`);
}
