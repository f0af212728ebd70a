import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { combineCrc32c, crc32c } from "../../../../src/core/kernel/crc32c.ts";
import { utf8 } from "../../../support/storage/wal.ts";

function bitwise(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

describe("crc32c", () => {
  test("matches the standard check value and the RFC 3720 vectors", () => {
    expect(crc32c(utf8("123456789"))).toBe(0xe3069283);
    expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
    expect(crc32c(new Uint8Array(32).fill(0xff))).toBe(0x62a8ab43);
    expect(crc32c(Uint8Array.from({ length: 32 }, (_, i) => i))).toBe(0x46dd794e);
    expect(crc32c(new Uint8Array(0))).toBe(0);
  });

  test("agrees with the definition for every length, start and alignment", () => {
    const bytes = Uint8Array.from({ length: 64 }, (_, i) => (i * 37 + 11) & 0xff);
    for (let start = 0; start < 16; start++) {
      for (let end = start; end <= 64; end++) {
        expect(crc32c(bytes, start, end)).toBe(bitwise(bytes.subarray(start, end)));
        expect(crc32c(bytes.subarray(start), 0, end - start)).toBe(crc32c(bytes, start, end));
      }
    }
  });

  test("agrees with the definition around every length at which it changes its method", () => {
    const bytes = Uint8Array.from({ length: 140_000 }, (_, i) => Math.imul(i * i + 1, 0x9e3779b1) >>> 24);
    const head = crc32c(bytes, 0, 3);
    for (const length of [131_072, 128, 8_192, 32_768, 32_768 + 128, 32_768 + 8_192, 20_000]) {
      for (const end of [-1, 0, 1, 4, 7, 8].map((more) => 3 + length + more)) {
        expect(crc32c(bytes, 3, end, head)).toBe(bitwise(bytes.subarray(0, end)));
      }
    }
  });

  test("refuses a long range that ends outside of its bytes", () => {
    for (const end of [1_000, 8_192]) expect(() => crc32c(new Uint8Array(100), 0, end)).toThrow();
  });

  test("continues from the CRC of the preceding bytes", () => {
    const bytes = Uint8Array.from({ length: 50 }, (_, i) => i * 5);
    for (let cut = 0; cut <= 50; cut++) {
      expect(crc32c(bytes, cut, 50, crc32c(bytes, 0, cut))).toBe(crc32c(bytes));
    }
  });
});

describe("combineCrc32c", () => {
  test("equals the CRC of the concatenation for any split", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 3_000 }), fc.nat(), (bytes, at) => {
        const cut = at % (bytes.length + 1);
        const [first, second] = [crc32c(bytes, 0, cut), crc32c(bytes, cut)];
        expect(combineCrc32c(first, second, bytes.length - cut)).toBe(crc32c(bytes));
      }),
    );
  });

  test("is associative for very long inputs", () => {
    const length = 2 ** 40 + 12_345;
    const [a, b, c] = [0x12345678, 0x9abcdef0, 0x0fedcba9];
    const left = combineCrc32c(combineCrc32c(a, b, length), c, length);
    expect(combineCrc32c(a, combineCrc32c(b, c, length), 2 * length)).toBe(left);
  });
});
