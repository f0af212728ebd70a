const FOR_URLS = { alphabet: "base64url", omitPadding: true } as const;

/** Bytes that become base64 only if they are sent as JSON. A binary frame takes them as an attachment. */
export class Base64Bytes {
  constructor(readonly bytes: Uint8Array) {}

  toJSON(): string {
    return this.bytes.toBase64();
  }
}

/** The bytes of a field that may have arrived as an attachment. */
export function bytesOfField(value: string | Uint8Array): Uint8Array {
  return typeof value === "string" ? Buffer.from(value, "base64") : value;
}

/** Encodes for URLs, without padding. */
export function base64UrlOf(bytes: Uint8Array): string {
  return bytes.toBase64(FOR_URLS);
}
