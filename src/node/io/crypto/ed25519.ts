import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  sign,
  verify,
} from "node:crypto";
import { base64UrlOf } from "../../../api/text/base64.ts";
import type { SignatureChecks } from "../../engine/ledger/signature-verifier.ts";
import { hasSmallOrder, holdsWithSmallR } from "../../../core/ledger/small-order.ts";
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
  private readonly slowChecks: (() => void)[] = [];

  readonly isSigned = (publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean => {
    const key = this.import(publicKey);
    if (key === undefined) return false;
    return hasSmallOrder(signature)
      ? isSignedWithSmallR(publicKey, bytes, signature)
      : verify(null, bytes, key, signature);
  };

  /** Like {@link isSigned}, but does not block the event loop. */
  check(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array, done: (isSigned: boolean) => void): void {
    const key = this.import(publicKey);
    if (key === undefined) done(false);
    else if (hasSmallOrder(signature)) this.runInOwnTurn(() => done(isSignedWithSmallR(publicKey, bytes, signature)));
    else verify(null, bytes, key, signature, (error, isSigned) => done(error === null && isSigned));
  }

  /** The thread pool cannot run JavaScript. So slow checks run on this thread, one in each turn (rule D10). */
  private runInOwnTurn(check: () => void): void {
    const runNext = (): void => {
      const next = this.slowChecks.shift();
      if (this.slowChecks.length > 0) setImmediate(runNext);
      next?.();
    };
    if (this.slowChecks.push(check) === 1) setImmediate(runNext);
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

/** The slow check of a signature that the runtime refuses because its R has small order. */
function isSignedWithSmallR(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  const digest = hash("sha512", Buffer.concat([signature.subarray(0, 32), publicKey, bytes]), "buffer");
  return holdsWithSmallR(publicKey, signature, digest);
}

function importKey(publicKey: Uint8Array): KeyObject | undefined {
  // Anyone can sign for such a key. RFC 8032 does not require refusing it, and some runtimes do not.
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

  isSlow(claims: readonly Claim[]): boolean {
    return claims.some(({ signature }) => hasSmallOrder(signature));
  }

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
