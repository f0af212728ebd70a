import type { RaftLog } from "./log.ts";
import type { AppendReply, Envelope, Message } from "./types.ts";

/** @param repairing the replica has lost entries, so its acknowledgement does not count towards a commit (rule D7) */
export function accepted({ group, from, to, term }: Envelope, index: number, repairing: boolean): AppendReply {
  const reply = {
    type: "appendReply",
    group,
    from,
    to,
    term,
    success: true,
    index,
    hintTerm: 0,
    hintIndex: 0,
  } as const;
  return repairing ? { ...reply, repairing } : reply;
}

/** Rejects an append whose previous entry is not in the log, with a hint where the logs may agree (Raft §5.3, end). */
export function refused(
  envelope: Envelope,
  log: RaftLog,
  { prevIndex, prevTerm }: { readonly prevIndex: number; readonly prevTerm: number },
  repairing: boolean,
): AppendReply {
  const hintIndex = log.lastIndexWithTermAtMost(prevTerm, prevIndex);
  const hint = { hintTerm: log.term(hintIndex) ?? 0, hintIndex };
  const reply = { type: "appendReply", ...envelope, success: false, index: prevIndex, ...hint } as const;
  return repairing ? { ...reply, repairing } : reply;
}

/**
 * Answers a message from a lower term with our term, so the sender catches up. Without this, a replica whose term is
 * ahead of its cluster is stuck (rule R1).
 *
 * @param envelope carries our term
 */
export function answerToLowerTerm(message: Message, envelope: Envelope): Message | undefined {
  switch (message.type) {
    case "append":
      return {
        type: "appendReply",
        ...envelope,
        success: false,
        index: message.prevIndex,
        hintTerm: 0,
        hintIndex: 0,
      };
    case "heartbeat":
      return message.round > 0 ? { type: "heartbeatReply", ...envelope, round: 0 } : undefined;
    case "preVoteRequest":
      return { type: "preVoteReply", ...envelope, granted: false };
    case "voteRequest":
      return { type: "voteReply", ...envelope, granted: false };
    case "snapshotChunk":
      return { type: "snapshotReply", ...envelope, index: message.snapshot.index, offset: 0, state: "refused" };
    default:
      return undefined;
  }
}
