import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { mask, unmask } from "../../../../src/library/client/node/mask.ts";

test("masking by words gives the bytes of RFC 6455 at any length and alignment", async () => {
  const keys = fc.uint8Array({ minLength: 4, maxLength: 4 });
  const check = (bytes: Uint8Array, key: Uint8Array, start: number, offset: number): void => {
    const source = bytes.subarray(start);
    const output = new Uint8Array(1 + offset + source.length).subarray(1);
    mask(source, key, output, offset, source.length);
    expect([...output]).toEqual([...new Uint8Array(offset), ...source.map((byte, at) => byte ^ key[at % 4]!)]);
    unmask(output.subarray(offset), key);
    expect([...output.subarray(offset)]).toEqual([...source]);
  };
  await fc.assert(fc.property(fc.uint8Array({ size: "medium" }), keys, fc.nat(3), fc.nat(14), check), { seed: 89 });
});
