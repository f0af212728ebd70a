/** As many bytes as the prefix of a clear backup has. */
export const AGE_PREFIX_BYTES = 16;

/** Recognizes a file that age has encrypted, by its start. */
export function ageFormOf(start: Uint8Array): "binary" | "armored" | undefined {
  const text = String.fromCodePoint(...start.subarray(0, AGE_PREFIX_BYTES));
  if (text === "age-encryption.o") return "binary";
  return text === "-----BEGIN AGE E" ? "armored" : undefined;
}
