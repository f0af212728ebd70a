/** Planted: a replica that is behind a listener continues from its own last position (rule E2). */
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";

const inherited = TopicReader.prototype.read;
TopicReader.prototype.read = function read(request, waitMs, signal) {
  const { lastPosition } = this["shards"].of(request.topic).machine.topics;
  return inherited.call(this, { ...request, after: Math.min(request.after, lastPosition) }, waitMs, signal);
};
