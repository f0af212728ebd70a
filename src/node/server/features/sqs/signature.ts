/** Checks AWS Signature Version 4, as SQS clients compute it. */
import { createHmac, hash, timingSafeEqual } from "node:crypto";
import { nodeLimits } from "../../../limits.ts";

/** The `Authorization` header of a signed request. */
export interface Signature {
  readonly keyId: string;
  /** `DAY/REGION/sqs/aws4_request` */
  readonly scope: string;
  /** The names of the signed headers, separated by semicolons. */
  readonly signedHeaders: string;
  readonly hex: string;
}

export interface SignedRequest {
  /**
   * The request's path, used as is. A path with characters that a signer escapes would fail the check, but no queue's
   * URL has any.
   */
  readonly path: string;
  readonly headers: Pick<Headers, "get">;
  readonly body: Uint8Array;
}

const AUTHORIZATION =
  /^AWS4-HMAC-SHA256 Credential=(\w{1,128})\/(\d{8}\/[\w-]{1,64}\/sqs\/aws4_request), ?SignedHeaders=([a-z\d_-]{1,64}(?:;[a-z\d_-]{1,64}){0,31}), ?Signature=([\da-f]{64})$/;
const TIME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/;
/**
 * The headers that a signature must cover. Otherwise a captured request could be replayed to another host, at another
 * time, or as another action.
 */
const MUST_BE_SIGNED = ["host", "x-amz-date", "x-amz-target"];

/** @returns undefined unless the header is a signature for the service `sqs` */
export function parseSignature(authorization: string): Signature | undefined {
  const match = AUTHORIZATION.exec(authorization);
  if (match === null) return undefined;
  const [, keyId = "", scope = "", signedHeaders = "", hex = ""] = match;
  return { keyId, scope, signedHeaders, hex };
}

/** The checks that need neither the secret nor the body. @returns the cause and the remedy, if one fails */
export function signatureFault(
  { scope, signedHeaders }: Signature,
  headers: SignedRequest["headers"],
  nowMs: number,
): string | undefined {
  const names = signedHeaders.split(";");
  if (!MUST_BE_SIGNED.every((name) => names.includes(name))) {
    return `The signature must cover the headers ${MUST_BE_SIGNED.join(", ")}.`;
  }
  const time = headers.get("x-amz-date") ?? "";
  if (!TIME.test(time) || !scope.startsWith(time.slice(0, 8))) {
    return "X-Amz-Date must be a time such as 20270131T120000Z, on the day that the signature names.";
  }
  if (Math.abs(Date.parse(time.replace(TIME, "$1-$2-$3T$4:$5:$6Z")) - nowMs) <= nodeLimits.maxSignatureAgeMs)
    return undefined;
  return `Signature expired: it was made at ${time}, and this node's clock shows ${new Date(nowMs).toISOString()}.`;
}

/** Checks the signatures that were made with one secret. */
export class SignatureCheck {
  /** The signing key derived for the last valid signature's scope. The scope changes once a day. */
  private last: { readonly scope: string; readonly key: Uint8Array } | undefined;

  constructor(private readonly secret: string) {}

  matches({ scope, signedHeaders, hex }: Signature, { path, headers, body }: SignedRequest): boolean {
    let canonical = `POST\n${path}\n\n`;
    for (const name of signedHeaders.split(";")) {
      canonical += `${name}:${(headers.get(name) ?? "").replaceAll(/\s+/g, " ")}\n`;
    }
    canonical += `\n${signedHeaders}\n${hash("sha256", body, "hex")}`;
    const signed = `AWS4-HMAC-SHA256\n${headers.get("x-amz-date")}\n${scope}\n${hash("sha256", canonical, "hex")}`;
    const key =
      this.last?.scope === scope ? this.last.key : scope.split("/").reduce(hmac, Buffer.from(`AWS4${this.secret}`));
    const isValid = timingSafeEqual(hmac(key, signed), Buffer.from(hex, "hex"));
    if (isValid) this.last = { scope, key };
    return isValid;
  }
}

function hmac(key: Uint8Array, text: string): Buffer {
  return createHmac("sha256", key).update(text).digest();
}
