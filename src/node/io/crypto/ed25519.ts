import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  sign,
  verify,
} from "node:crypto";
import { ed25519 } from "@noble/curves/ed25519.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { base64UrlOf } from "../../../api/text/base64.ts";
import type { SignatureChecks } from "../../engine/ledger/signature-verifier.ts";
import type { Claim } from "../../../core/pbft/required-signatures.ts";

/** Raw keys of 32 bytes each, as stored in the genesis file and a node's secrets. */
export interface Ed25519KeyPair {
  readonly publicKey: Uint8Array;
  /** The private key. Its holder can sign as the replica. */
  readonly seed: Uint8Array;
}

/** Size of the cache of imported keys. An import costs as much as a verification. */
const MAX_IMPORTED = 1_000;
const CURVE = { kty: "OKP", crv: "Ed25519" } as const;

export function newEd25519KeyPair(): Ed25519KeyPair {
  const { x = "", d = "" } = generateKeyPairSync("ed25519").privateKey.export({ format: "jwk" });
  return { publicKey: fromBase64Url(x), seed: fromBase64Url(d) };
}

/** @param seed the private key */
export function publicKeyOf(seed: Uint8Array): Uint8Array {
  // The PKCS #8 form is a fixed prefix followed by the seed (RFC 8410 §7), so it needs no public key.
  const der = Buffer.concat([Buffer.from("302e020100300506032b657004220420", "hex"), seed]);
  const key = createPublicKey(createPrivateKey({ key: der, format: "der", type: "pkcs8" }));
  return fromBase64Url(key.export({ format: "jwk" }).x ?? "");
}

/** Returns a function that makes deterministic 64-byte signatures (RFC 8032). */
export function ed25519Signer({ publicKey, seed }: Ed25519KeyPair): (bytes: Uint8Array) => Uint8Array {
  const key = createPrivateKey({ format: "jwk", key: { ...CURVE, x: base64UrlOf(publicKey), d: base64UrlOf(seed) } });
  return (bytes) => new Uint8Array(sign(null, bytes, key));
}

/** Checks signatures of replicas and clients by their public keys. */
export class Ed25519Checker {
  private readonly imported = new Map<string, KeyObject | undefined>();

  readonly isSigned = (publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean => {
    const key = this.import(publicKey);
    return key !== undefined && (verify(null, bytes, key, signature) || holdsWithSmallR(publicKey, bytes, signature));
  };

  /** Like {@link isSigned}, but runs on the thread pool. */
  check(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array, done: (isSigned: boolean) => void): void {
    const key = this.import(publicKey);
    if (key === undefined) done(false);
    else {
      verify(null, bytes, key, signature, (error, isSigned) => {
        done((error === null && isSigned) || holdsWithSmallR(publicKey, bytes, signature));
      });
    }
  }

  /** @returns undefined if the bytes are not a valid key */
  private import(publicKey: Uint8Array): KeyObject | undefined {
    const name = publicKey.toHex();
    if (this.imported.has(name)) return this.imported.get(name);
    if (this.imported.size >= MAX_IMPORTED) this.imported.clear();
    const key = importKey(publicKey);
    this.imported.set(name, key);
    return key;
  }
}

/**
 * Points of small order, without the sign of x. Signatures for these keys can be forged without a secret, but
 * some runtimes accept them (RFC 8032 does not require rejection). The list is from libsodium.
 */
const SMALL_ORDER_KEYS: ReadonlySet<string> = new Set([
  "00".repeat(32),
  `01${"00".repeat(31)}`,
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
  `ec${"ff".repeat(30)}7f`,
  `ed${"ff".repeat(30)}7f`,
  `ee${"ff".repeat(30)}7f`,
]);

function hasSmallOrder(point: Uint8Array): boolean {
  const unsigned = Uint8Array.from(point);
  unsigned[31] = (unsigned[31] ?? 0) & 0x7f;
  return SMALL_ORDER_KEYS.has(unsigned.toHex());
}

/**
 * Checks a signature whose first half, R, has small order, by RFC 8032 §5.1.7 without the cofactor. The runtime refuses
 * all of these, but releases up to 0.6.0 accept the valid ones, and all replicas must give the same verdict.
 */
function holdsWithSmallR(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  const r = signature.subarray(0, 32);
  if (signature.length !== 64 || !hasSmallOrder(r)) return false;
  const { Point } = ed25519;
  const s = bytesToNumberLE(signature.subarray(32));
  const k = Point.Fn.create(bytesToNumberLE(hash("sha512", Buffer.concat([r, publicKey, bytes]), "buffer")));
  try {
    const expected = Point.BASE.multiplyUnsafe(s).subtract(Point.fromBytes(publicKey, true).multiplyUnsafe(k));
    return expected.toHex() === r.toHex();
  } catch {
    // The key is not on the curve, or S is out of range.
    return false;
  }
}

function importKey(publicKey: Uint8Array): KeyObject | undefined {
  if (hasSmallOrder(publicKey)) return undefined;
  try {
    return createPublicKey({ format: "jwk", key: { ...CURVE, x: base64UrlOf(publicKey) } });
  } catch {
    return undefined;
  }
}

function fromBase64Url(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "base64url"));
}

/** Verifies the signatures of a message or request together. */
export class Ed25519Checks implements SignatureChecks {
  private readonly checker = new Ed25519Checker();

  hold(claims: readonly Claim[]): boolean {
    return claims.every(({ signer, bytes, signature }) => this.checker.isSigned(signer, bytes, signature));
  }

  check(claims: readonly Claim[], done: (hold: boolean) => void): void {
    let left = claims.length;
    let hold = true;
    const judged = (isSigned: boolean): void => {
      hold &&= isSigned;
      if (--left === 0) done(hold);
    };
    for (const { signer, bytes, signature } of claims) this.checker.check(signer, bytes, signature, judged);
    if (claims.length === 0) done(true);
  }
}
