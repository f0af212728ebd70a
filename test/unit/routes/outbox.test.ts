import { expect, test } from "bun:test";
import type { Call } from "../../../routes/connection/call.ts";
import { Outbox } from "../../../routes/connection/outbox.ts";
import { nodeLimits } from "../../../src/node/limits.ts";

/** Sends replies with bodies of these lengths in one turn. @returns the frames */
function framesOf(lengths: readonly number[], character = "x"): string[] {
  const frames: string[] = [];
  const written: number[] = [];
  let flush = (): void => {};
  const socket = { send: (frame: string) => frames.push(frame), close() {} };
  const events = { written: ({ id }: Call) => void written.push(id), paused() {}, dropped() {} };
  const outbox = new Outbox(socket, events, (run) => (flush = run));
  lengths.forEach((length, id) => {
    outbox.add({ id, status: 200, body: character.repeat(length), endpoint: { print: JSON.stringify } } as never);
  });
  flush();
  expect(written).toEqual([...lengths.keys()]);
  return frames;
}

test("a frame ends before the reply that would overflow it, and a larger reply has a frame of its own", () => {
  const ids = framesOf([10, 200_000, 1_000_000, 10, 200_000, 100_000]).map((frame) =>
    (JSON.parse(frame) as number[][]).map(([id]) => id),
  );
  expect(ids).toEqual([[0, 1], [2], [3, 4], [5]]);
});

test("a frame of several replies stays under 1 MiB in any script", () => {
  const frames = framesOf([nodeLimits.maxReplyFrameLength - 20, 250_000, 5_000, 5_000], "語");
  expect(Math.max(...frames.map((frame) => Buffer.byteLength(frame)))).toBeLessThan(1024 * 1024);
});
