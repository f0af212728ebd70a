import { describe, expect, test } from "bun:test";
import { readParcel, writeParcel } from "../../../../src/core/cache/codec.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { key, copy, parcel } from "../../../support/cache/cache-messages.ts";

describe("the cache codec", () => {
  const writer = new ByteWriter();
  writeParcel(writer, parcel);
  const bytes = writer.copy();

  test("round-trips every message type", () => {
    const reader = new ByteReader(bytes);
    expect(readParcel(reader)).toEqual(parcel);
    reader.finish();
  });

  test("rejects truncated input, and throws only DecodeError on corrupt input", () => {
    for (let length = 0; length < bytes.length; length++) {
      expect(() => readParcel(new ByteReader(bytes.subarray(0, length)))).toThrow(DecodeError);
    }
    for (let at = 0; at < bytes.length; at++) {
      const damaged = bytes.with(at, (bytes[at]! + 101) % 256);
      try {
        readParcel(new ByteReader(damaged));
      } catch (error) {
        expect(error).toBeInstanceOf(DecodeError);
      }
    }
  });

  test("copies values out of the frame", () => {
    const frame = bytes.slice();
    const read = readParcel(new ByteReader(frame)).packets.find(({ message }) => message.type === "copy");
    frame.fill(0);
    expect(read?.message).toEqual({ type: "copy", key, copy });
  });
});
