import type { PeerMessage } from "../../src/node/engine/peer-messages.ts";
import type { Message, PreVoteRequest, VoteRequest } from "../../src/core/raft/types.ts";

/** Applies `change` to Raft messages only. */
export function raftOnly(change: (message: Message) => Message): (message: PeerMessage) => PeerMessage {
  return (message) => (message.type === "raft" ? { type: "raft", message: change(message.message) } : message);
}

/** Makes the candidate claim a log that is ahead of all others. */
export function withLongLog<Request extends VoteRequest | PreVoteRequest>(request: Request): Request {
  return { ...request, lastIndex: 1_000_000, lastTerm: 60_000 };
}

/** Transfers stop after this term so the run can recover. With slow disks, nothing commits between two of them. */
const HASTY_TERMS = 30;

/** Turns every eighth heartbeat round into a `timeoutNow`. */
export function hastyTransfer(message: Message): Message {
  if (message.type !== "heartbeat" || message.round % 8 !== 7 || message.term > HASTY_TERMS) return message;
  const { group, from, to, term } = message;
  return { type: "timeoutNow", group, from, to, term };
}
