import { bench, do_not_optimize, group, run } from "mitata";
import { readUtf8, writeUtf8 } from "../../src/core/kernel/utf8.ts";

/** Compares the core's loops and cache for short ASCII text with the native calls that they bypass. */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const TEXTS = 1024;

for (const size of [5, 16, 30, 60, 300]) {
  for (const distinct of [32, TEXTS]) {
    const texts = Array.from({ length: TEXTS }, (_, at) => String(at % distinct).padStart(size, "x"));
    const bytes = encoder.encode(texts.join(""));
    const forAll = (call: (at: number, text: string) => unknown) => () =>
      texts.forEach((text, index) => do_not_optimize(call(index * size, text)));
    group(`${TEXTS} texts of ${size} B, ${distinct} distinct`, () => {
      bench(
        "readUtf8",
        forAll((at) => readUtf8(bytes, at, at + size)),
      );
      bench(
        "decode",
        forAll((at) => decoder.decode(bytes.subarray(at, at + size))),
      );
      bench(
        "writeUtf8",
        forAll((at, text) => writeUtf8(bytes, at, text)),
      );
      bench(
        "encodeInto",
        forAll((at, text) => encoder.encodeInto(text, bytes.subarray(at))),
      );
    });
  }
}

await run();
