/** A frequent format gets code of its own, which must do what the loop over its fields did. */
import { expect, spyOn, test } from "bun:test";
import { ByteReader, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { optional, string, struct, upTo } from "../../../../src/core/machine/fields.ts";
import { decode, encode, union, variant } from "../../../../src/core/machine/variants.ts";

const VALUE = { 'odd "key"': 7, text: undefined, inner: { type: "late", name: "ü" } } as const;

function usedOften() {
  const inner = union([variant({ type: "late", code: 1, since: 9, fields: { name: string } })]);
  const format = struct({ 'odd "key"': upTo(9), text: optional(string), inner });
  const { read } = format;
  const bytes = encode(format, VALUE);
  for (let use = 0; use < 1_000; use++) decode(format, bytes);
  expect([encode(format, VALUE), decode(format, bytes)]).toStrictEqual([bytes, VALUE]);
  return { format, bytes, isUnrolled: format.read !== read };
}

test("an unrolled format keeps its bytes, its bounds and its feature levels", () => {
  const { format, bytes, isUnrolled } = usedOften();
  expect(isUnrolled).toBe(true);
  expect(() => format.read(new ByteReader(bytes), 8)).toThrow(DecodeError);
  expect(() => decode(format, bytes.with(0, 10))).toThrow(DecodeError);
  expect(() => encode(format, { ...VALUE, 'odd "key"': 10 })).toThrow("0 to 9");
});

test("a format keeps its loop where generated code is forbidden", () => {
  using _ = spyOn(globalThis, "Function").mockImplementation(function () {
    throw new EvalError("forbidden");
  } as never);
  expect(usedOften().isUnrolled).toBe(false);
});
