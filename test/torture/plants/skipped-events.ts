/** Planted: a read that its node could not serve at once continues at the topic's end (rule E2). */
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";

const inherited = TopicReader.prototype.read;
TopicReader.prototype.read = function read(request, waitMs, signal) {
  const isBehind = this["shards"].of(request.topic).machine.topics.lastPosition < request.after;
  return inherited.call(this, isBehind && waitMs > 0 ? { ...request, from: "now" } : request, waitMs, signal);
};
