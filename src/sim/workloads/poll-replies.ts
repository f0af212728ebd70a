import type { PollReply } from "../../core/cache/tracking-messages.ts";

const decoder = new TextDecoder();

/** A node's reply to a poll as a client reads it. */
export function asReceived(reply: PollReply): PollReply<string> {
  return { ...reply, refreshed: reply.refreshed?.map((each) => ({ ...each, json: decoder.decode(each.json) })) };
}
