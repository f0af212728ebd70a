import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { SnapshotSender } from "../../../../src/core/raft/snapshot-sender.ts";

const snapshot = {
  index: 10,
  term: 1,
  leaseTimeMs: 0,
  totalBytes: 100,
  digest: 7,
  configuration: { voters: [1, 2, 3], learners: [] },
};
const bounds = { maxSnapshotChunkBytes: 10, maxSnapshotWindowBytes: 35, maxTrailingEntries: 0, maxHeldEntries: 0 };
const sender = () => new SnapshotSender(snapshot, bounds, 300);

function drain(sending: SnapshotSender, nowMs = 0): [number, number][] {
  const pieces: [number, number][] = [];
  for (let piece = sending.next(nowMs); piece !== undefined; piece = sending.next(nowMs)) {
    pieces.push([piece.offset, piece.bytes]);
  }
  return pieces;
}

describe("SnapshotSender", () => {
  test("probes once, then sends from the follower's offset within the window", () => {
    const sending = sender();
    expect(drain(sending)).toEqual([[0, 0]]);
    sending.received(40, 0);
    expect(drain(sending)).toEqual([
      [40, 10],
      [50, 10],
      [60, 10],
    ]);
    sending.received(50, 0);
    expect(drain(sending)).toEqual([[70, 10]]);
    sending.received(95, 0);
    expect(drain(sending)).toEqual([[95, 5]]);
  });

  test("rewinds only on the reply to a probe", () => {
    const sending = sender();
    drain(sending);
    sending.received(40, 0);
    drain(sending);
    sending.received(10, 0);
    expect(drain(sending)).toEqual([]);
    sending.resend();
    expect(drain(sending)).toEqual([[40, 0]]);
    sending.received(10, 0);
    expect(drain(sending)).toEqual([
      [10, 10],
      [20, 10],
      [30, 10],
    ]);
  });

  test("expects a reply until installation, except while backing off", () => {
    const sending = sender();
    expect(sending.unanswered).toBe(false);
    drain(sending);
    expect(sending.unanswered).toBe(true);
    sending.received(100, 0);
    expect(sending.unanswered).toBe(true);
    sending.refused(0);
    expect(sending.unanswered).toBe(false);
    expect(drain(sending, 299)).toEqual([]);
    expect(drain(sending, 300)).toHaveLength(1);
  });

  test("completes despite lost chunks and late replies, and never exceeds the window", async () => {
    const events = fc.array(fc.tuple(fc.constantFrom("deliver", "lose", "late", "ask"), fc.nat()), { maxLength: 60 });
    await fc.assert(
      fc.property(events, (list) => {
        const sending = sender();
        let held = 0;
        const answers = [0];
        let onItsWay: [number, number][] = [];
        const deliver = ([offset, bytes]: [number, number]): void => {
          if (offset <= held) held = Math.max(held, offset + bytes);
          answers.push(held);
          sending.received(held, 0);
        };
        for (const [event, number] of list) {
          const pieces = drain(sending);
          for (const [offset, bytes] of pieces) expect(offset + bytes).toBeLessThanOrEqual(held + 35);
          onItsWay.push(...pieces);
          if (event === "deliver" && onItsWay[0] !== undefined) deliver(onItsWay.shift()!);
          if (event === "lose") onItsWay.shift();
          if (event === "late") sending.received(answers[number % answers.length] ?? 0, 0);
          if (event === "ask") sending.resend();
        }
        for (let i = 0; i < 30 && held < 100; i++) {
          onItsWay = drain(sending);
          if (onItsWay.length === 0) sending.resend();
          for (const piece of onItsWay) deliver(piece);
        }
        expect(held).toBe(100);
      }),
    );
  });
});
