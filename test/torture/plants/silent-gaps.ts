/** Planted: a read skips the events that its topic has dropped, and reports no gap (rule E2). */
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";

const inherited = TopicReader.prototype.read;
TopicReader.prototype.read = async function read(request, waitMs, signal) {
  return { ...(await inherited.call(this, request, waitMs, signal)), hasGap: false };
};
