import { expect, test } from "bun:test";
import { Capture } from "../../../../src/node/engine/snapshots/capture.ts";
import { crc32c } from "../../../../src/core/kernel/crc32c.ts";

// Rule D10.
test("a capture checksums a large live part over several turns, and then the frozen part", () => {
  const pieces = Array.from({ length: 110 }, (_, n) => new Uint8Array(65_536).fill(n));
  const capture = new Capture(1, {
    live: pieces.slice(0, 100).values(),
    frozen: pieces.slice(100).values(),
    placeOf: () => expect.unreachable(),
    release: () => {},
  });
  expect(capture.encodeLive()).toBe(true);
  let turns = 0;
  for (; !capture.isComplete; turns++) capture.encodeFrozen();
  expect(turns).toBeWithin(6, 9);
  const whole = Buffer.concat(pieces);
  expect([capture.pieces.length, capture.checksum]).toEqual([pieces.length, crc32c(whole, 0, whole.length, 0)]);
});
