/** Planted: a replica that is behind a listener takes its position for one of another cluster (rule E2). */
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";

const inherited = TopicReader.prototype.read;
TopicReader.prototype.read = async function read(request, waitMs, signal) {
  const isBehind = this["shards"].of(request.topic).machine.topics.lastPosition < request.after;
  const page = await inherited.call(this, request, waitMs, signal);
  return { ...page, hasGap: page.hasGap || isBehind };
};
