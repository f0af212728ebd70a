import { hash } from "node:crypto";
import { ed25519 } from "@noble/curves/ed25519.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import type { Ed25519KeyPair } from "../../../src/node/io/crypto/ed25519.ts";

/** Makes a valid Ed25519 signature whose R is the neutral point. No ordinary signer does, because it reveals the key. */
export function signWithSmallR({ seed, publicKey }: Ed25519KeyPair, bytes: Uint8Array): Uint8Array {
  const { Point, utils } = ed25519;
  const r = Point.ZERO.toBytes();
  const challenge = bytesToNumberLE(hash("sha512", Buffer.concat([r, publicKey, bytes]), "buffer"));
  const s = Point.Fn.create(challenge * utils.getExtendedPublicKey(seed).scalar);
  return new Uint8Array([...r, ...numberToBytesLE(s, 32)]);
}
