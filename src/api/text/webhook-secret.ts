export const SECRET_FORM = "whsec_ and 24 to 64 random bytes in base64, as from: echo whsec_$(openssl rand -base64 32)";

/** Reads a secret of Standard Webhooks. @returns its key, or undefined if it has another form */
export function decodeSecret(secret: string): Uint8Array<ArrayBuffer> | undefined {
  const base64 =
    /^whsec_((?:[A-Za-z\d+/]{4}){8,22}|(?:[A-Za-z\d+/]{4}){8,21}(?:[A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=))$/.exec(
      secret,
    )?.[1];
  const key = base64 === undefined ? undefined : Uint8Array.fromBase64(base64);
  return key !== undefined && key.length <= 64 ? key : undefined;
}
