/** The bytes needed to recognize age encryption. Equals the size of an unencrypted backup's prefix. */
export const AGE_PREFIX_BYTES = 16;

/** Recognizes from its first bytes a file that was encrypted with the `age` tool. */
export function ageFormOf(start: Uint8Array): "binary" | "armored" | undefined {
  const text = String.fromCodePoint(...start.subarray(0, AGE_PREFIX_BYTES));
  if (text === "age-encryption.o") return "binary";
  return text === "-----BEGIN AGE E" ? "armored" : undefined;
}
