/* Deliberate bugs in the real byte reader, one for each rule of the oracle. Valid input triggers none of them. */
import { ByteReader } from "../../src/core/kernel/bytes.ts";

function replace<Name extends "string" | "blob" | "finish">(
  name: Name,
  method: (this: ByteReader, ...inputs: Parameters<ByteReader[Name]>) => unknown,
): void {
  Object.assign(ByteReader.prototype, { [name]: method });
}

export const plants = {
  /** Invalid UTF-8 throws a TypeError, a zero byte is doubled, and a buffer precedes the length check. */
  "careless-reader"(): void {
    const strict = new TextDecoder("utf-8", { fatal: true });
    replace("string", function () {
      return strict.decode(this.blob()).replace("\0", "\0\0");
    });
    replace("blob", function () {
      const copy = new Uint8Array(this.varint());
      copy.set(this.raw(copy.length));
      return copy;
    });
  },
  "endless-loop"(): void {
    replace("finish", function () {
      while (this.remaining > 0) this.raw(0);
    });
  },
};
