import { Applier } from "../../../src/node/engine/consensus/applier.ts";
import { Flushes } from "../../../src/node/engine/flushes.ts";
import { RaftLog } from "../../../src/core/raft/log.ts";
import { Outbox } from "../../../src/core/raft/outbox.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { EntrySource } from "../../../src/core/wal/entry-source.ts";
import { MARK_BYTES, readFrame } from "../../../src/core/wal/frame.ts";
import { FrameReader } from "../../../src/core/wal/frame-reader.ts";
import { readU32 } from "../../../src/core/kernel/integers.ts";
import { ApartLog, BoastfulLog, CarelessLog, EarlyLog, ForgetfulLog } from "../logs.ts";
import { raftOnly } from "../messages.ts";
import { patch, patchGetter } from "../patch.ts";
import type { Plants } from "../plant.ts";
import { forgetsDirectory, lyingVolume, marksEarly, retriesSync, trustsPageCache } from "../volumes.ts";

/** The position of the file-offset field in a frame header. */
const FRAME_OFFSET_AT = 24;

/** Durability faults (rules D1–D9, M1). */
export const durabilityPlants: Plants = {
  "vote-before-disk": {
    rules: ["D1"],
    breaks: "votes and vote requests are sent before term and vote are durable",
    check: "D1 a term is durable before it is sent",
    patches: [patchGetter(Outbox.prototype, "hardStateDurable", () => () => true)],
  },
  "term-and-vote-apart": {
    rules: ["D1"],
    breaks: "the vote is written after its term, in a separate flush",
    check: "D1 term and vote are kept",
    classic: "term and vote written separately",
    log: (log) => new ApartLog(log),
  },
  "forgotten-vote": {
    rules: ["D1"],
    breaks: "a restart forgets the vote",
    check: "D1 term and vote are kept",
    log: (log) => new ForgetfulLog(log),
  },
  "early-durable": {
    rules: ["D2", "D1"],
    breaks: "a flush counts as durable when it begins",
    check: "D1 a term is durable before it is sent",
    log: (log) => new EarlyLog(log),
  },
  "overclaiming-reply": {
    rules: ["D2"],
    breaks: "an append reply claims one entry more than the node has",
    check: "D2 a reply covers only durable entries",
    message: raftOnly((message) => {
      return message.type === "appendReply" && message.success ? { ...message, index: message.index + 1 } : message;
    }),
  },
  "hasty-reply": {
    rules: ["D2"],
    breaks: "an append is acknowledged before its entries are durable",
    check: "D2 a reply covers only durable entries",
    patches: [
      patch(Outbox.prototype, Outbox.prototype.sendAfterFlush, () => {
        return function sendAfterFlush(message) {
          this.send(message);
        };
      }),
    ],
  },
  "late-completion": {
    rules: ["D2"],
    breaks: "a completed flush counts for entries that replaced the ones it wrote",
    check: "D2 a reply refers to the leader's entry",
    patches: [
      patch(RaftLog.prototype, RaftLog.prototype.markDurable, () => {
        return function markDurable(index) {
          this.durableIndex = Math.max(this.durableIndex, Math.min(index, this.lastIndex));
        };
      }),
    ],
  },
  "answers-old-leader": {
    rules: ["D2"],
    breaks: "a reply to an old leader is sent after its entries were truncated",
    check: "D2 replies to an earlier leader are dropped",
    patches: [patch(Raft.prototype, Raft.prototype.stillHolds, () => () => true)],
  },
  "applies-before-disk": {
    rules: ["D3"],
    breaks: "committed entries are applied before they are durable locally",
    check: "D3 applied entries are durable locally",
    patches: [
      patchGetter(Applier.prototype, "applicable", () => {
        return function applicable() {
          return this["deps"].log.commitIndex;
        };
      }),
    ],
  },
  "flush-upon-flush": {
    rules: ["D4"],
    breaks: "a flush begins before the previous one is durable",
    check: "D1 a term is durable before it is sent",
    patches: [
      patch(Flushes.prototype, Flushes.prototype["start"], (original) => {
        return function start() {
          this["flushing"] = undefined;
          original.call(this);
        };
      }),
    ],
  },
  "mark-with-flush": {
    rules: ["D4"],
    breaks: "a flush writes its own durability mark, so a torn write looks like corruption",
    check: "D7 only damage is repaired",
    classic: "torn tail and corruption confused",
    volume: marksEarly,
  },
  "believed-misread": {
    rules: ["D4"],
    breaks: "a valid frame from the wrong file offset is accepted",
    check: "all nodes apply the same entries",
    patches: [
      patch(FrameReader.prototype, FrameReader.prototype["frameAt"], () => {
        return function frameAt(segment, unitOffset) {
          const at = unitOffset - this["chunkBase"] + MARK_BYTES;
          const chunk = this["chunk"];
          if (at + FRAME_OFFSET_AT + 4 > chunk.length) return undefined;
          return readFrame(chunk, at, readU32(chunk, at + FRAME_OFFSET_AT) - at, segment);
        };
      }),
      patch(EntrySource.prototype, EntrySource.prototype["frameOf"], (original) => {
        return function frameOf(group, index, position) {
          const segment = this["segments"].get(position.segment);
          const frame = segment && this["frames"].read(segment, position.offset, group, index);
          const first = frame?.entries[0]?.index ?? 0;
          if (segment === undefined || frame === undefined || first === 0 || first <= index) {
            return original.call(this, group, index, position);
          }
          const entries = frame.entries.map((entry) => ({ ...entry, index: entry.index - first + index }));
          return { group, segment: segment.number, offset: position.offset, ...frame, entries };
        };
      }),
    ],
  },
  "lying-disk": {
    rules: ["D5"],
    breaks: "a sync returns before the disk has the bytes",
    check: "D4 a log opens after a crash",
    volume: lyingVolume,
  },
  "trusted-page-cache": {
    rules: ["D5"],
    breaks: "recovery does not sync the data that it reads",
    check: "D5 durable state survives a crash",
    volume: trustsPageCache,
  },
  "unsynced-directory": {
    rules: ["D5"],
    breaks: "a new file is used before its directory is synced",
    check: "D4 a log opens after a crash",
    classic: "directory not synced, renamed too early",
    volume: forgetsDirectory(),
  },
  "retried-sync": {
    rules: ["D9"],
    breaks: "a failed sync is retried and succeeds",
    check: "D7 only damage is repaired",
    classic: "failed fsync retried",
    volume: retriesSync,
  },
  "boastful-disk": {
    rules: ["D9", "D2"],
    breaks: "unwritten entries are acknowledged on a full disk",
    check: "D2 a reply covers only durable entries",
    log: (log) => new BoastfulLog(log),
  },
  "unbounded-disk": {
    rules: ["D9"],
    breaks: "entries are accepted without disk space and block terms and votes",
    check: "D9 entries are accepted only if they fit on disk",
    log: (log) => new CarelessLog(log),
  },
  "wiped-disk": {
    rules: ["M1"],
    breaks: "a node restarts with an empty disk under its old identity",
    check: "D5 durable state survives a crash",
    wipes: true,
  },
};
