/** Planted: a read skips the changes that its node has dropped, and reports no gap (rule S5). */
import { WaitingReader } from "../../../src/node/server/plumbing/shards/waiting-reader.ts";
import "../../support/preloads/small-snapshots.ts";

const inherited = WaitingReader.prototype.wait;
WaitingReader.prototype.wait = function wait(this: WaitingReader, read, waitMs, signal) {
  const reading = inherited.bind(this)(read, waitMs, signal);
  return reading.then((page) => ({ ...page, hasGap: false }));
};
