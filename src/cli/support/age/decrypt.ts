import type { Decrypter } from "age-encryption";
import { BackupError } from "../../../core/wal/backup-error.ts";
import { AGE_PREFIX_BYTES, ageFormOf } from "../../../core/wal/age-form.ts";
import { streamOf } from "./encrypt.ts";

/** Far more than the 64 characters in a line of age's ASCII armor. */
const MAX_LINE_LENGTH = 1_024;

/**
 * Decrypts an age file, binary or ASCII-armored. Each chunk is authenticated before it is yielded, but a truncated file
 * is detected only at its end.
 *
 * @throws {BackupError} `wrong_key`, also if the input is not encrypted, or `damaged_backup`, or else the input's own error
 */
export async function* decrypt(input: AsyncIterable<Uint8Array>, decrypter: Decrypter): AsyncGenerator<Uint8Array> {
  const source = input[Symbol.asyncIterator]();
  let start: Uint8Array = new Uint8Array();
  while (start.length < AGE_PREFIX_BYTES) {
    const next = await source.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  let readError: unknown;
  async function* whole(): AsyncGenerator<Uint8Array> {
    yield start;
    try {
      yield* { [Symbol.asyncIterator]: () => source };
    } catch (error) {
      throw (readError = error);
    }
  }
  const form = ageFormOf(start);
  if (form === undefined) throw new BackupError("wrong_key", "is not encrypted, so it takes no --identity");
  // The library tries identities in order, so it reaches this extra one only if no key fits. Its purpose is to throw a
  // clear error.
  decrypter.addIdentity({ unwrapFileKey: (stanzas) => Promise.reject(wrongKey(stanzas[0]?.args[0] === "scrypt")) });
  try {
    yield* await decrypter.decrypt(streamOf(form === "armored" ? withoutArmor(whole()) : whole()));
  } catch (error) {
    if (error === readError || error instanceof BackupError) throw error;
    throw new BackupError("damaged_backup", "is damaged or cut off, so it cannot be decrypted");
  }
}

function wrongKey(hasPassphrase: boolean): BackupError {
  const message = hasPassphrase
    ? 'is encrypted with a passphrase, which only "age -d" can ask for'
    : "is encrypted for another key than those of --identity";
  return new BackupError("wrong_key", message);
}

/**
 * Decodes ASCII armor as a stream, which the library's decoder cannot do. It need not be strict, because the content is
 * authenticated.
 */
async function* withoutArmor(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let rest = "";
  for await (const chunk of chunks) {
    const lines = (rest + Buffer.from(chunk).toString("latin1")).split("\n");
    rest = lines.pop() ?? "";
    if (rest.length > MAX_LINE_LENGTH) throw new Error("the line is too long");
    yield Buffer.from(lines.filter((line) => !line.startsWith("-----")).join(""), "base64");
  }
}
